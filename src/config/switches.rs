//! The switches for access and TLS, and the mistakes in them that would leave a server less protected than its file
//! suggests: an unreadable value, a misspelt key, and a setting that needs a second one.

use super::broker_rules::{contradiction, given};
use super::start::TRUSTED_NETWORKS;
use super::{BrokerConfig, KeySpec, Problem, Properties, Setting as _, ignored};

const AUTHENTICATION: &str = "authenticationEnabled";
const AUTHORIZATION: &str = "authorizationEnabled";
const TLS_MODE: &str = "tls.server.mode";
const CLIENT_AUTH: &str = "tls.server.need.client.auth";

/// The switches that are true or false, with those of RocketMQ that have no effect here.
pub(super) const BOOLEANS: [&str; 13] = [
    AUTHENTICATION,
    AUTHORIZATION,
    "aclEnable",
    "enableACL",
    "migrateAuthFromV1Enabled",
    "gatewayCertificateIdentity",
    "tls.enable",
    "tls.client.authServer",
    "tls.client.authServerName",
    "tls.peer.authServerName",
    "tls.server.authClient",
    "tls.test.mode.enable",
    "tlsTestModeEnable",
];

/// The other switches. A certificate's path is one, because it turns a check on.
const OTHERS: [&str; 11] = [
    TRUSTED_NETWORKS,
    TLS_MODE,
    CLIENT_AUTH,
    "tls.protocols",
    "tls.ciphers",
    "tls.peer.mode",
    "tls.peer.certPath",
    "tls.peer.trustCertPath",
    "tls.server.certPath",
    "tls.server.trustCertPath",
    "tls.client.trustCertPath",
];

/// The most characters in which a misspelt key differs from a switch.
const TYPOS_MAX: usize = 2;

/// Checks the switches that every server has. `keys` are those of this server.
pub(super) fn check(file: &Properties, keys: &[KeySpec]) -> Result<(), Problem> {
    file.iter().try_for_each(|(key, _)| check_spelling(key))?;
    check_values(file, keys)?;
    check_accounts(file)?;
    check_tls(file)
}

fn check_spelling(key: &str) -> Result<(), Problem> {
    if BOOLEANS.contains(&key) || OTHERS.contains(&key) || ignored::is_known(key) {
        return Ok(());
    }
    let narrow = |c: char| match c {
        // The full-width forms of ASCII, as Chinese and Japanese keyboards type them.
        '！'..='～' => {
            char::from_u32(u32::from(c) - u32::from('！') + u32::from('!')).unwrap_or(c)
        }
        _ => c,
    };
    let whole = String::from_iter(key.chars().map(narrow)).to_ascii_lowercase();
    // After a separator that the format does not know, the value is part of the key.
    let mut words = whole.split(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c));
    let first = words.find(|word| !word.is_empty()).unwrap_or_default();
    let distance = |switch: &str| {
        let switch = switch.to_ascii_lowercase();
        strsim::levenshtein(&whole, &switch).min(strsim::levenshtein(first, &switch))
    };
    match BOOLEANS.into_iter().chain(OTHERS).map(|it| (distance(it), it)).min() {
        Some((..=TYPOS_MAX, switch)) => {
            let key = String::from_iter(key.chars().take(switch.len() + TYPOS_MAX));
            Err(Problem::Misspelt { key, switch })
        }
        _ => Ok(()),
    }
}

fn check_values(file: &Properties, keys: &[KeySpec]) -> Result<(), Problem> {
    for key in BOOLEANS.into_iter().chain(OTHERS) {
        let Some(value) = file.get(key) else { continue };
        let has_default = keys.iter().any(|spec| spec.key == key && !spec.default.is_empty());
        let expected = match value {
            // A template's variable may be unset, or the key may be written alone, like a flag.
            "" => has_default.then(|| "a value, or no line with this key".to_owned()),
            _ => bool::parse(value).err().filter(|_| BOOLEANS.contains(&key)),
        };
        if let Some(expected) = expected {
            return Err(Problem::Value { key: key.to_owned(), value: value.to_owned(), expected });
        }
    }
    Ok(())
}

fn check_accounts(file: &Properties) -> Result<(), Problem> {
    let asking =
        [AUTHORIZATION, "aclEnable", "enableACL"].into_iter().find(|it| is(file, it, "true"));
    if let Some(key) = asking.filter(|_| !is(file, AUTHENTICATION, "true")) {
        let fix = "set authenticationEnabled=true, or remove the key";
        return Err(contradiction(key, true, "no client would be asked for a signature", fix));
    }
    let asking = [
        "migrateAuthFromV1Enabled",
        "authenticationProvider",
        "authenticationMetadataProvider",
        "authorizationProvider",
        "authorizationMetadataProvider",
    ];
    needs_accounts(file, &asking)
}

fn check_tls(file: &Properties) -> Result<(), Problem> {
    let choice = "write the TLS settings of that file into this one, with tls.server.mode";
    needs(file, &["tls.config.file"], TLS_MODE, choice)?;
    let choice = "set it to require, so that clients need a certificate, or to optional or none";
    needs(file, &["tls.server.trustCertPath", "tls.server.authClient"], CLIENT_AUTH, choice)?;
    if is(file, TLS_MODE, "disabled") {
        return match file.get(CLIENT_AUTH).filter(|_| !is(file, CLIENT_AUTH, "none")) {
            Some(value) => Err(contradiction(
                CLIENT_AUTH,
                value,
                "with tls.server.mode=disabled no client has a certificate",
                "set tls.server.mode=enforcing, or this key to none",
            )),
            None => Ok(()),
        };
    }
    if is(file, CLIENT_AUTH, "require") {
        let choice = "set it to enforcing, or to permissive if clients without TLS may go on without a certificate";
        needs(file, &[CLIENT_AUTH], TLS_MODE, choice)?;
    }
    if is(file, TLS_MODE, "enforcing") {
        return Ok(());
    }
    let choice = "set it to true, or to false if this server may connect to others in plain text";
    needs(file, &["tls.client.trustCertPath"], "tls.enable", choice)
}

/// Checks the switches that only a broker has.
pub(super) fn check_broker(config: &BrokerConfig, file: &Properties) -> Result<(), Problem> {
    if config.authentication_enabled && !given(file, AUTHORIZATION) {
        let fix = "with authenticationEnabled=true alone, every user may use every topic, whatever its rules say: add \
                   authorizationEnabled=true, or authorizationEnabled=false to keep it so";
        return Err(Problem::Missing { key: AUTHORIZATION, fix: fix.to_owned() });
    }
    needs_accounts(file, &["mqttAnonymousUser", "gatewayCertificateIdentity"])?;
    let choice = "set it to require or optional, so that clients are asked for a certificate";
    needs(file, &["gatewayCertificateIdentity"], CLIENT_AUTH, choice)?;
    let has_console = config.console_port > 0 && !config.console_bind_address.is_loopback();
    if has_console && is(file, CLIENT_AUTH, "require") && !given(file, AUTHENTICATION) {
        let fix = "the console asks for no client certificate, in spite of tls.server.need.client.auth=require: switch \
                   accounts on, remove consoleBindAddress, or add authenticationEnabled=false to keep it so";
        return Err(Problem::Missing { key: AUTHENTICATION, fix: fix.to_owned() });
    }
    if is(file, "tls.peer.mode", "disabled") {
        return Ok(());
    }
    let choice = "name this member's certificate and key, or set tls.peer.mode=disabled";
    if is(file, "tls.peer.mode", "enforcing") {
        needs(file, &["tls.peer.mode"], "tls.peer.certPath", choice)?;
    }
    needs(file, &["tls.peer.trustCertPath", "tls.peer.authServerName"], "tls.peer.certPath", choice)
}

fn needs_accounts(file: &Properties, asking: &[&str]) -> Result<(), Problem> {
    needs(file, asking, AUTHENTICATION, "set it to true, or to false if clients need no account")
}

/// Refuses a file that sets one of `asking`, and not `second`. Any value of `second` shows that it was not forgotten.
fn needs(
    file: &Properties,
    asking: &[&str],
    second: &'static str,
    choice: &str,
) -> Result<(), Problem> {
    match asking.iter().find(|key| given(file, key) && !is(file, key, "false")) {
        Some(key) if !given(file, second) => {
            let fix = format!("without it, {key} protects nothing: {choice}");
            Err(Problem::Missing { key: second, fix })
        }
        _ => Ok(()),
    }
}

fn is(file: &Properties, key: &str, value: &str) -> bool {
    file.get(key).is_some_and(|it| it.eq_ignore_ascii_case(value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::start::tests::{ACCOUNTS, start};
    use crate::{Configuration as _, NamesrvConfig, ProxyConfig};

    /// What a broker, a name server and a proxy say about these lines.
    fn verdicts(lines: &str) -> [Result<(), String>; 3] {
        let text = format!("namesrvAddr=127.0.0.1:1\n{lines}");
        [
            start::<BrokerConfig>(&text).map(drop),
            start::<NamesrvConfig>(&text).map(drop),
            start::<ProxyConfig>(&text).map(drop),
        ]
    }

    #[track_caller]
    fn assert_all_refuse(lines: &str, words: &str) {
        for verdict in verdicts(lines) {
            assert!(verdict.as_ref().is_err_and(|it| it.contains(words)), "{lines}: {verdict:?}");
        }
    }

    #[track_caller]
    fn assert_all_start(lines: &str) {
        assert_eq!(verdicts(lines), [Ok(()), Ok(()), Ok(())], "{lines}");
    }

    #[test]
    fn no_server_starts_with_a_switch_whose_value_it_cannot_read() {
        for key in BOOLEANS.into_iter().chain([TLS_MODE, CLIENT_AUTH, TRUSTED_NETWORKS]) {
            for value in ["true # since March", "\"true\"", "yes", "false # off"] {
                assert_all_refuse(
                    &format!("{key}={value}"),
                    &format!("{key}={value} is not valid"),
                );
            }
        }
        for line in ["authenticationEnabled", "tls.server.mode="] {
            assert_all_refuse(line, "expected a value");
        }
        assert_all_start(
            "aclEnable=FALSE\ntls.test.mode.enable=false\ntls.enable=\ntrustedNetworks=",
        );
    }

    #[test]
    fn no_server_starts_with_a_misspelt_switch() {
        for (line, switch) in [
            ("authenticationEnable=true", AUTHENTICATION),
            ("AUTHENTICATIONENABLED=true", AUTHENTICATION),
            ("authentication_enabled=true", AUTHENTICATION),
            ("authenticationEnbaled=true", AUTHENTICATION),
            ("\u{feff}authenticationEnabled=true", AUTHENTICATION),
            ("authentication\u{200b}Enabled=true", AUTHENTICATION),
            ("authenticationEnabled＝true", AUTHENTICATION),
            ("\"authenticationEnabled\": true,", AUTHENTICATION),
            ("authorisationEnabled=true", AUTHORIZATION),
            ("ａｃｌEnable=true", "aclEnable"),
            ("trustedNetwork=10.0.0.0/8", TRUSTED_NETWORKS),
            ("tls_server_mode=enforcing", TLS_MODE),
            ("tls.client.trustCertPat=/a.crt", "tls.client.trustCertPath"),
        ] {
            assert_all_refuse(line, &format!("write {switch},"));
            // Only the first line may begin with a byte order mark.
            BrokerConfig::from_text(&format!("\n{line}")).unwrap();
        }
        let json = r#"{"namesrvAddr": "127.0.0.1:1", "authenticationEnable": true}"#;
        assert!(start::<ProxyConfig>(json).unwrap_err().contains(AUTHENTICATION));
    }

    #[test]
    fn keys_of_another_server_or_of_rocketmq_do_not_count_as_misspelt() {
        assert_all_start(
            "tls.peer.keyPassword=a\nenableLmq=true\ntlsTestModeEnable=true\nfrobnicate=1",
        );
    }

    #[test]
    fn every_boolean_key_for_access_or_tls_is_a_switch() {
        for spec in [BrokerConfig::KEYS, NamesrvConfig::KEYS, ProxyConfig::KEYS].concat() {
            let is_concerned = spec.section == "Access" || spec.section.contains("TLS");
            if is_concerned && bool::parse(spec.default).is_ok() {
                assert!(BOOLEANS.contains(&spec.key), "{}", spec.key);
            }
        }
    }

    #[test]
    fn no_server_starts_with_a_setting_that_lacks_its_second_one() {
        let required = "tls.server.need.client.auth=require\ntls.server.trustCertPath=/a.crt";
        for (lines, second) in [
            ("tls.server.trustCertPath=/a.crt", "tls.server.need.client.auth=none"),
            ("tls.server.authClient=true", "tls.server.need.client.auth=none"),
            (required, "tls.server.mode=enforcing"),
            (required, "tls.server.mode=permissive"),
            ("tls.client.trustCertPath=/a.crt", "tls.enable=false"),
            ("tls.client.trustCertPath=/a.crt\ntls.client.authServerName=true", "tls.enable=true"),
            ("tls.config.file=/etc/tls.properties", "tls.server.mode=enforcing"),
            ("migrateAuthFromV1Enabled=true", "authenticationEnabled=false"),
        ] {
            assert_all_refuse(lines, &format!("{} is missing", second.split('=').next().unwrap()));
            assert_all_start(&format!("{lines}\n{second}"));
        }
        assert_all_refuse(&format!("{required}\ntls.server.mode=disabled"), "does not fit");
        for key in [AUTHORIZATION, "aclEnable", "enableACL"] {
            assert_all_refuse(&format!("{key}=true"), "authenticationEnabled");
        }
    }

    #[test]
    fn a_broker_does_not_start_with_one_of_its_own_settings_that_lacks_its_second_one() {
        let alone = ACCOUNTS.replace("authorizationEnabled=true\n", "");
        let identity = format!("{ACCOUNTS}gatewayCertificateIdentity=true");
        let console = "tls.server.mode=enforcing\ntls.server.need.client.auth=require\ntls.server.trustCertPath=/a\n\
                       trustedNetworks=0.0.0.0/0\nconsolePort=1\nconsoleBindAddress=0.0.0.0";
        let member =
            "tls.peer.certPath=/a.crt\ntls.peer.keyPath=/a.key\ntls.peer.trustCertPath=/b.crt";
        for (lines, second) in [
            (&*alone, "authorizationEnabled=true"),
            (&alone, "authorizationEnabled=false"),
            ("mqttAnonymousUser=guest", ACCOUNTS),
            (&identity, "tls.server.need.client.auth=optional\ntls.server.trustCertPath=/a"),
            (console, ACCOUNTS),
            ("tls.peer.mode=enforcing", member),
            ("tls.peer.trustCertPath=/b.crt", member),
            ("tls.peer.authServerName=true", member),
        ] {
            let said = start::<BrokerConfig>(lines).unwrap_err();
            assert!(
                said.contains(&format!("{} is missing", second.split('=').next().unwrap())),
                "{said}"
            );
            start::<BrokerConfig>(&format!("{lines}\n{second}")).unwrap();
            BrokerConfig::from_text(lines).unwrap();
        }
    }

    #[test]
    fn every_step_of_switching_accounts_and_tls_on_starts() {
        let mut file = String::new();
        for step in [
            ACCOUNTS.lines().last().unwrap(),
            ACCOUNTS,
            "tls.server.certPath=/a.crt\ntls.server.keyPath=/a.key",
            "tls.client.trustCertPath=/b.crt\ntls.enable=true",
            "tls.server.mode=disabled",
            "tls.server.mode=enforcing",
            "tls.client.authServerName=true",
            "tls.server.need.client.auth=require\ntls.server.trustCertPath=/b.crt",
            "tls.peer.certPath=/a.crt\ntls.peer.keyPath=/a.key\ntls.peer.trustCertPath=/b.crt",
            "tls.peer.mode=permissive",
        ] {
            file = format!("{file}{step}\n");
            assert_all_start(&file);
        }
    }

    #[test]
    fn a_printed_configuration_starts() {
        let config: BrokerConfig = start("trustedNetworks=127.0.0.1").unwrap();
        start::<BrokerConfig>(&crate::effective(&config.as_file(), false)).unwrap();
    }
}
