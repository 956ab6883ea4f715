//! Reads a new password that the command line does not give, so that it stays out of the list of processes.

use std::io::{self, BufRead, IsTerminal as _};

use raftmq_client::Admin;
use raftmq_protocol::credentials::Secret;

use crate::common::AdminError;

/// More than a broker accepts, so that it refuses a long password instead of getting a part of it.
const LINE_BYTES_MAX: u64 = 4_096;

/// Asks twice at a terminal, and otherwise takes the first line of standard input.
pub fn read(admin: &Admin, user: &str) -> Result<Secret, AdminError> {
    let read = match io::stdin().is_terminal() {
        true => ask_twice(user),
        false => first_line(io::stdin().lock()),
    };
    // The time for typing is not the brokers' delay.
    admin.renew_patience();
    let why = match read {
        Ok(password) if !password.trim().is_empty() => return Ok(Secret::new(password)),
        Ok(_) => "it is empty".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(AdminError::Impossible(format!(
        "no new password was read, because {why}. Type it at the prompt, or give it on standard input, in \
         RAFTMQ_NEW_PASSWORD or with -p"
    )))
}

fn ask_twice(user: &str) -> io::Result<String> {
    let password = rpassword::prompt_password(format!("New password of {user}: "))?;
    match rpassword::prompt_password("The same again: ")? == password {
        true => Ok(password),
        false => Err(io::Error::other("the two entries differ")),
    }
}

fn first_line(input: impl BufRead) -> io::Result<String> {
    input.take(LINE_BYTES_MAX).lines().next().unwrap_or_else(|| Ok(String::new()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_from_standard_input_loses_only_its_line_end() {
        for input in [" a b", " a b\n", " a b\r\nmore\n"] {
            assert_eq!(first_line(input.as_bytes()).unwrap(), " a b");
        }
    }
}
