//! Sets up TLS from a broker's configuration.

use std::io;

use raftmq_config::BrokerConfig;
use raftmq_net::tls::{Dialer, Members, Port, TlsError};

use crate::error::BrokerError;

/// A broker's TLS setup for each kind of peer. `None` means plaintext.
pub struct Secured {
    /// Remoting clients.
    pub clients: Option<Port>,
    /// Outgoing client connections to name servers and other brokers.
    pub servers: Option<Dialer>,
    /// The other members of the group.
    pub members: Option<Members>,
}

impl Secured {
    /// Reads the configured certificates.
    ///
    /// # Errors
    /// If a certificate cannot be used.
    #[cfg_attr(madsim, expect(unreachable_code, reason = "a simulation has no TLS errors"))]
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
