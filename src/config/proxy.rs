//! The proxy's configuration, with one row for each key that the code reads.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;

use raftmq_net::networks::Networks;
use raftmq_protocol::credentials::{Secret, ServerCredentials};
use serde_json::{Map, Value};

use super::table::Allowed::{Any, Between};
use super::tls::{check_pair, settings_with_tls};
use super::{
    Configuration, Environment, KeySpec, Problem, Properties, Setting as _, Warning, access,
};

settings_with_tls! {
    /// A proxy's settings.
    ProxyConfig;

    "Network" => {
        namesrv_addr: Vec<String> = "namesrvAddr", "", "", Any,
            "The name servers, host:port;host:port. Default: the environment's NAMESRV_ADDR.";
        grpc_server_port: u16 = "grpcServerPort", "8081", "", Between(0, 65_535),
            "The port for gRPC clients, both plaintext and TLS. 0 picks any free port.";
        bind_address: IpAddr = "bindAddress", "0.0.0.0", "", Any,
            "The local address to listen on. (Not a key of RocketMQ.)";
        server_connections_max: usize = "serverConnectionsMax", "20000", "", Between(16, 1_000_000),
            "Maximum number of connections. Further connections wait. (Not a key of RocketMQ.)";
        client_connections_max: usize = "clientConnectionsMax", "0", "", Between(0, 1_000_000),
            "Maximum number of connections from one address. Further connections are closed. 0: no limit. (Not a key \
             of RocketMQ.)";
        tls_cert_path: PathBuf = "tlsCertPath", "", "", Any,
            "The certificate chain for the gRPC port, in PEM. Default: tls.server.certPath.";
        tls_key_path: PathBuf = "tlsKeyPath", "", "", Any,
            "The private key for tlsCertPath, in PEM.";
        tls_key_password: Secret = "tlsKeyPassword", "", "", Any,
            "The password of the key in tlsKeyPath, if it is encrypted. (Not a key of RocketMQ.)";
    }

    "Access" => {
        trusted_networks: Networks = "trustedNetworks", "", "", Any,
            "The IP addresses and networks that are served without an account, separated by commas. This machine always \
             is. Default: the environment's RAFTMQ_TRUSTED_NETWORKS. (Not a key of RocketMQ.)";
        authentication_enabled: bool = "authenticationEnabled", "false", "", Any,
            "Whether clients have to sign their calls even to broker groups without accounts. Calls to a group with \
             accounts always need a signature, which the brokers verify.";
        inner_client_authentication_credentials: Option<ServerCredentials> =
            "innerClientAuthenticationCredentials", "", "", Any,
            "The credentials with which this proxy signs requests to brokers and name servers, the same as in their \
             files, {\"accessKey\":\"NAME\",\"secretKey\":\"SECRET\"}.";
    }

    "Messages" => {
        max_message_size: usize = "maxMessageSize", "4194304", "bytes", Between(1_024, 128 << 20),
            "Maximum body size of a message. Use the same value as on the brokers.";
    }

    "Log of the process" => {
        log_dir: PathBuf = "logDir", "", "", Any,
            "Where this process writes its log: files proxy-PORT.YYYY-MM-DD.log, one a day in UTC, and proxy-PORT.log, a \
             link to the newest. Default: standard error. The environment's RUST_LOG says what is logged, such as info \
             or raftmq=debug. (Not a key of RocketMQ.)";
        log_files_max: usize = "logFilesMax", "10", "", Between(1, 10_000),
            "Number of daily log files kept in logDir. (Not a key of RocketMQ.)";
    }
}

impl ProxyConfig {
    /// Whether the text of a file is meant as JSON, and not as properties.
    pub fn is_json(text: &str) -> bool {
        // Behind a malformed comment, the opening brace would pass for a key.
        let has_brace = |it: Properties| it.iter().any(|(key, _)| key.starts_with('{'));
        without_comments(text).trim_ascii_start().starts_with(b"{")
            || Properties::parse(text).is_ok_and(has_brace)
    }
}

/// Replaces the comments in JSON by blanks, so that errors name the right line.
fn without_comments(text: &str) -> Vec<u8> {
    let mut bytes = text.as_bytes().to_vec();
    // This stops at a slash that begins no comment, which the JSON parser then reports with its position.
    let _ = json_strip_comments::strip_slice(&mut bytes);
    bytes
}

impl Configuration for ProxyConfig {
    fn keys() -> &'static [KeySpec] {
        Self::KEYS
    }

    /// Also reads RocketMQ's `rmq-proxy.json`.
    fn properties(text: &str) -> Result<Properties, Problem> {
        if !ProxyConfig::is_json(text) {
            return Ok(Properties::parse(text)?);
        }
        let values: Map<String, Value> =
            serde_json::from_slice(&without_comments(text)).map_err(|error| {
                io::Error::new(io::ErrorKind::InvalidData, format!("it is no valid JSON: {error}"))
            })?;
        let mut properties = Properties::default();
        for (key, value) in values.iter().filter(|it| !it.1.is_null()) {
            properties.set(key, &value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        }
        let is_on = |key| properties.get(key).is_some_and(|it| it.eq_ignore_ascii_case("true"));
        match ["enableACL", "authorizationEnabled"].into_iter().find(|it| is_on(it)) {
            Some(key) if !is_on("authenticationEnabled") => Err(Problem::Contradiction {
                key,
                value: "true".to_owned(),
                reason: "the proxy would ask clients for no signature".to_owned(),
                fix: "set authenticationEnabled and innerClientAuthenticationCredentials"
                    .to_owned(),
            }),
            _ => Ok(properties),
        }
    }

    fn with_warnings(
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(ProxyConfig, Vec<Warning>), Problem> {
        let warnings = Warning::of_keys(properties, Self::KEYS, super::ignored::PROXY_KEYS);
        let mut config = Self::read(properties)?;
        if config.namesrv_addr.is_empty() {
            config.namesrv_addr = Vec::parse(&environment.namesrv_addr).unwrap_or_default();
        }
        if config.namesrv_addr.is_empty() {
            let fix = "name the name servers: namesrvAddr=127.0.0.1:9876".to_owned();
            return Err(Problem::Missing { key: "namesrvAddr", fix });
        }
        access::complete(
            config.authentication_enabled,
            &None,
            &mut config.inner_client_authentication_credentials,
        )?;
        check_pair(("tlsCertPath", &config.tls_cert_path), ("tlsKeyPath", &config.tls_key_path))?;
        config.check_tls()?;
        Ok((config, warnings))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rocketmqs_json_file_is_read_with_its_authentication() {
        let json = r#"{"namesrvAddr": "a:1", "grpcServerPort": 18081, "authenticationEnabled": true, "logDir": null,
            "innerClientAuthenticationCredentials": "{\"accessKey\": \"own\", \"secretKey\": \"a-long-secret\"}"}"#;
        let config = ProxyConfig::from_text(json).unwrap();
        assert_eq!((config.grpc_server_port, config.authentication_enabled), (18_081, true));
        assert_eq!(
            config.inner_client_authentication_credentials.unwrap().signing.access_key,
            "own"
        );
        for (json, words) in
            [(r#"{"enableACL": true}"#, "set authenticationEnabled"), ("{ a: 1 }", "no valid JSON")]
        {
            assert!(
                ProxyConfig::from_text(json).unwrap_err().to_string().contains(words),
                "{json}"
            );
        }
    }

    #[test]
    fn a_json_file_may_have_comments_anywhere() {
        for comment in [
            "// a \"proxy\" {",
            "/* 代理\n * x = 1 */",
            "# a\n\n// b\r\n/**/",
            "\n  /* { */ // \\u",
        ] {
            let json = format!(
                "{comment}\n{{ {comment}\n\"namesrvAddr\": \"a:1\", \"grpcServerPort\": 7, {comment}\n\
                 \"tlsKeyPassword\": \"a #b //c /*d*/\" }} {comment}"
            );
            let config = ProxyConfig::from_text(&json).unwrap();
            let read = (config.grpc_server_port, config.tls_key_password.expose());
            assert_eq!(read, (7, "a #b //c /*d*/"), "{comment}");
        }
        let properties = "# {\nnamesrvAddr=a:1\ninnerClientAuthenticationCredentials=\\\n\
                          {\"accessKey\":\"a\",\"secretKey\":\"s\"}";
        assert!(!ProxyConfig::is_json(properties));
    }

    #[test]
    fn json_behind_a_malformed_comment_is_refused_without_showing_its_values() {
        for comment in ["/* not closed", "/ one slash", "! of properties", "<!-- of XML -->"] {
            let json = format!("{comment}\n{{\n\"tlsKeyPassword\": \"hidden\"\n}}");
            let error = ProxyConfig::from_text(&json).unwrap_err().to_string();
            assert!(error.contains("no valid JSON") && !error.contains("hidden"), "{error}");
        }
    }

    #[test]
    fn a_proxy_config_requires_only_the_name_server_address() {
        let config = ProxyConfig::from_text("namesrvAddr=a:9876;b:9876").unwrap();
        assert_eq!((config.namesrv_addr.len(), config.grpc_server_port), (2, 8081));
        let missing = ProxyConfig::from_text("").unwrap_err().to_string();
        assert!(missing.contains("namesrvAddr is missing"), "{missing}");
        let alone = ProxyConfig::from_text("namesrvAddr=a:1\ntlsKeyPath=/a.key").unwrap_err();
        assert!(alone.to_string().contains("set both"), "{alone}");
    }
}
