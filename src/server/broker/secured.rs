//! TLS as a broker's file says.

use std::io;

use raftmq_config::BrokerConfig;
use raftmq_net::tls::{Dialer, Members, Port, TlsError};

use super::error::BrokerError;

/// How a broker's connections are secured, by who is at the other end. What is missing is in plain text.
pub(super) struct Secured {
    /// Remoting clients.
    pub clients: Option<Port>,
    /// Name servers, and other brokers as far as this one is their client.
    pub servers: Option<Dialer>,
    /// The other members of the group.
    pub members: Option<Members>,
}

impl Secured {
    /// Reads the configured certificates.
    ///
    /// # Errors
    /// When one cannot be used.
    pub fn as_configured(config: &BrokerConfig) -> Result<Secured, BrokerError> {
        let rules = config.tls_rules();
        let read = || {
            Ok(Secured {
                clients: Port::for_remoting(rules.clone())?,
                servers: Dialer::of_settings(rules)?,
                members: Members::of_rules(config.member_tls_rules())?,
            })
        };
        read().map_err(|source: TlsError| BrokerError::System {
            action: "use TLS as configured (the keys tls.*)".to_owned(),
            source: io::Error::other(source),
        })
    }
}
