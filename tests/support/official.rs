//! Builds the programs with official clients when their sources have changed.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use super::process::Process;

pub fn suites() -> PathBuf {
    super::project().join("tests/clients")
}

/// Finds a program on the PATH. Without it the test fails, because it would show nothing.
pub fn required(program: &str) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut files = std::env::split_paths(&path).map(|folder| folder.join(program));
    files
        .find(|file| file.exists())
        .unwrap_or_else(|| panic!("this test needs {program}: `.ci/run --all` installs it"))
}

/// Builds a suite if it is out of date, and returns its folder. Panics if a required program is missing.
pub fn prepared(suite: &str, programs: &[&str]) -> PathBuf {
    for program in programs {
        required(program);
    }
    let output = Command::new(suites().join("prepare")).arg(suite).output().unwrap();
    let problem = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "preparing suite {suite}: {problem}");
    PathBuf::from(String::from_utf8(output.stdout).unwrap().trim())
}

/// Makes the clients of a Java program speak TLS.
pub const JAVA_TLS: (&str, &str) = ("JDK_JAVA_OPTIONS", "-Dtls.enable=true");
/// The heap of a Java program that keeps few messages.
const HEAP_MIB: usize = 256;

/// The `java` command. Its optimising compiler costs a short run more than it saves, so only the measurements, which
/// use release builds, have it.
pub fn jvm() -> Command {
    let mut command = Command::new("java");
    if cfg!(debug_assertions) {
        command.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]);
    }
    command
}

/// A program of the Java suite at `home`. The client's files go into `directory`.
pub fn java(home: &Path, program: &str, directory: &Path, name_servers: &str) -> Command {
    java_within(HEAP_MIB, home, program, directory, name_servers)
}

/// Like `java`, with another heap size.
pub fn java_within(
    heap_mib: usize,
    home: &Path,
    program: &str,
    directory: &Path,
    name_servers: &str,
) -> Command {
    let mut command = jvm();
    command.arg(format!("-Duser.home={}", directory.display())).current_dir(directory);
    command.arg(format!("-Djava.io.tmpdir={}", directory.display()));
    let class_path = format!("{0}/official.jar:{0}/lib/*", home.display());
    command.args([
        &*format!("-Xmx{heap_mib}m"),
        "-Dfile.encoding=UTF-8",
        "-Dstdout.encoding=UTF-8",
    ]);
    command.args(["-cp", &class_path, &format!("org.raftmq.official.{program}")]);
    command.arg(name_servers);
    command
}

/// Builds the programs with the newest Java client.
pub fn prepared_java() -> PathBuf {
    prepared("java-5.5.1", &["java", "mvn"])
}

/// Stock mqadmin in one process that waits for commands. Its files go into `directory`. It signs if there is a user.
pub fn mqadmin(
    home: &Path,
    directory: &Path,
    name_servers: &str,
    user: Option<(&str, &str)>,
) -> Process {
    let own = directory.join("mqadmin");
    std::fs::create_dir_all(own.join("conf")).unwrap();
    if let Some((name, password)) = user {
        let keys = format!("accessKey: {name}\nsecretKey: {password}\n");
        std::fs::write(own.join("conf/tools.yml"), keys).unwrap();
    }
    let mut command = java(home, "Mqadmin", &own, name_servers);
    command.env("ROCKETMQ_HOME", &own);
    // `raftmq admin` prints times in UTC.
    command.env("TZ", "UTC");
    Process::spawn("mqadmin", command, &directory.join("mqadmin.log"))
}

/// Runs a suite in its folder to completion, and checks the number of passed cases. `answer` handles the suite's other
/// requests and returns the replies.
pub fn play(
    name: &str,
    cases: usize,
    limit: Duration,
    (home, mut command): (&Path, Command),
    mut answer: impl FnMut(&str, &str) -> Option<String>,
) {
    command.env("HOME", home).current_dir(home);
    let mut suite = Process::spawn(name, command, &home.join("suite.log"));
    let deadline = Instant::now() + limit;
    let (mut passed, mut failed) = (Vec::new(), Vec::new());
    while let Some(line) = suite.next_line(deadline) {
        match line.split_once(' ').unwrap_or((&line, "")) {
            ("PASS", case) => passed.push(case.to_owned()),
            ("FAIL", _) => {
                // Print immediately, because the harness reports failures only after all tests.
                say(&format!("{name}: {line}"));
                failed.push(line);
            }
            ("INFO", figure) => say(&format!("{name}: {figure}")),
            ("LACKS", case) => say(&format!("{name}: NOT IN THIS CLIENT: {case}")),
            // Lines that get no reply are the client's own log output, which is in the log file.
            (what, words) => {
                if let Some(told) = answer(what, words) {
                    suite.say(&told);
                }
            }
        }
    }
    let status = suite.wait();
    if !status.success() {
        say(&format!("{name}: ended with {status}"));
    }
    say(&format!("{name}: {} of {cases} cases passed", passed.len()));
    assert!(failed.is_empty(), "{name}: {failed:#?}\n{}", suite.tail());
    assert_eq!(passed.len(), cases, "{name} ended with {status}: {passed:?}\n{}", suite.tail());
}

/// Writes to standard error directly, because the test harness captures the output of tests that pass.
pub fn say(line: &str) {
    let _ = writeln!(std::io::stderr().lock(), "{line}");
}
