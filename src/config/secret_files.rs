//! Reads secrets from files, so that a config file holds none. Each secret key has a twin whose name ends in `File`.
//!
//! Invariant: no error shows a file's content.

use std::path::Path;

use raftmq_base::text_file;
use raftmq_protocol::credentials::Secret;

use super::broker_rules::given;
use super::{KeySpec, Problem, Properties};

/// The key that names the file of a secret.
pub fn key_of(secret: &str) -> String {
    format!("{secret}File")
}

/// Replaces each key that names a secret's file by the secret.
pub fn read(properties: &mut Properties, keys: &[KeySpec]) -> Result<(), Problem> {
    for spec in keys.iter().filter(|spec| spec.is_secret) {
        let key = key_of(spec.key);
        let Some(path) = properties.remove(&key).filter(|it| !it.is_empty()) else { continue };
        let refused = |expected: String| {
            // What is no path on this machine may be the secret itself, under the wrong key.
            let is_path = Path::new(&path).ancestors().take(2).any(Path::exists);
            let value = if is_path { &path } else { Secret::MASK }.to_owned();
            Problem::Value { key: key.clone(), value, expected }
        };
        if spec.names().any(|name| given(properties, name)) {
            return Err(refused(format!("either this key or {}, but not both", spec.key)));
        }
        let text = text_file::read(Path::new(&path))
            .map_err(|error| refused(format!("a file that this user can read ({error})")))?;
        // An empty value would silently switch off what the secret protects.
        if text.trim().is_empty() {
            return Err(refused("a file that is not empty".to_owned()));
        }
        properties.set(spec.key, &text);
    }
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::disallowed_methods)]
mod tests {
    use crate::{BrokerConfig, Configuration as _, NamesrvConfig};

    #[test]
    fn a_secret_is_read_from_its_file_for_the_broker_and_its_name_server() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "\u{feff}{\"username\": \"root\",\r\n \"password\": \"a\\\\b\"}\r\n")
            .unwrap();
        let line = format!("initAuthenticationUserFile={}", file.path().display());
        let broker = BrokerConfig::from_text(&format!("namesrvListenPort=9\n{line}")).unwrap();
        let user = broker.init_authentication_user;
        assert_eq!(user.as_ref().unwrap().secret_key.expose(), "a\\b");
        assert_eq!(broker.name_server.unwrap().init_authentication_user, user);
        assert_eq!(NamesrvConfig::from_text(&line).unwrap().init_authentication_user, user);
    }

    #[test]
    fn a_secrets_file_that_is_missing_empty_malformed_or_redundant_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        for (content, more, expected) in [
            (None, "", "can read"),
            (Some("\n"), "", "not empty"),
            (Some("hidden"), "", "accessKey"),
            (Some("hidden"), "initAuthenticationUser=hidden", "not both"),
        ] {
            let path = directory.path().join("user");
            content.inspect(|it| std::fs::write(&path, it).unwrap());
            let text = format!("initAuthenticationUserFile={}\n{more}", path.display());
            let said = BrokerConfig::from_text(&text).unwrap_err().to_string();
            assert!(said.contains(expected) && !said.contains("hidden"), "{said}");
        }
    }
}
