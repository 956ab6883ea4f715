//! `raftmq chaos`: injects faults into a real loopback cluster while a verified workload and the user's application
//! run.
//!
//! Invariant: the command touches only processes and directories that it created, and leaves none behind.

mod application;
mod backlog;
mod check;
mod cluster;
mod drain;
mod feed;
mod finding;
mod journal;
mod judge;
mod origin;
mod phases;
mod relay;
mod remote;
mod run;
mod schedule;
mod serve;
mod site;
mod tap;
mod traffic;
mod verdict;

use std::ffi::OsString;
use std::fs::File;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use raftmq_base::{clock, open_files, output};
use raftmq_client::{Client, ClientOptions, ClientSecurity};
use raftmq_net::tls::Dialer;
use raftmq_protocol::names::{NameError, validate_topic};
use raftmq_scenario::{Action, DURATION_MAX, Scenario, parse_duration, quoted};

use self::cluster::Cluster;
use self::phases::Phases;
use self::run::Run;
use self::site::Site;
use crate::supervisor::interrupted;

const EXIT_NO_VERDICT: u8 = 2;
const EXIT_INTERRUPTED: u8 = 130;
/// Upper bound of generated seeds, which keeps them easy to type.
const SEEDS: u64 = 1_000_000;
const DURATION_DEFAULT: Duration = Duration::from_secs(60);
/// With `--app-faults`, the checked load leaves the processors to the application.
const LIGHT_SENDS_PER_SECOND: u64 = 20;

/// An error that prevents a pass or fail result.
type Failure = Box<dyn std::error::Error>;

/// Arguments of `raftmq chaos`.
#[derive(Debug, Clone, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_value_name = "SUBCOMMAND")]
pub struct ChaosArgs {
    #[command(subcommand)]
    remote: Option<Remote>,
    /// Run this scenario file.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seed", "duration"])]
    file: Option<PathBuf>,
    /// Seed for the random faults. Default: a new seed.
    #[arg(long)]
    seed: Option<u64>,
    /// How long to inject random faults. Default: 1m, or with --until-exit until the command ends.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    duration: Option<Duration>,
    /// Also refuse the application's sends, drop answers and commits, redeliver, and kill it; fail if it stalls.
    #[arg(long, requires = "command")]
    app_faults: bool,
    /// Shell command that audits the application's data at the end. Gets RAFTMQ_JOURNAL; fails by its exit code.
    #[arg(long, value_name = "COMMAND")]
    check: Option<String>,
    /// Run until the command ends, as for a test suite. The command is never killed.
    #[arg(long, requires = "command")]
    until_exit: bool,
    /// Create this topic first. Can be repeated.
    #[arg(long = "topic", value_name = "NAME", value_parser = topic)]
    topics: Vec<String>,
    /// Only start a cluster, print its addresses as JSON, and take faults from `raftmq chaos do` or by HTTP.
    #[arg(long, conflicts_with_all = ["file", "seed", "duration", "app_faults", "check", "report", "json", "junit"])]
    serve: bool,
    /// Check the files, print the cluster's faults, and start nothing.
    #[arg(long)]
    dry_run: bool,
    /// Keep the TLS settings and certificates of the broker files.
    #[arg(long)]
    keep_tls: bool,
    /// Broker configuration file, whose paths and addresses are ignored. For each group give one, or one per member.
    #[arg(short = 'c', long = "configFile", value_name = "FILE")]
    config: Vec<PathBuf>,
    /// Write an HTML report to this file.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Write the verdict as JSON to this file.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Write the verdict as JUnit XML to this file.
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Write the journal of the application's messages to this file. Default: in the run's directory.
    #[arg(long, value_name = "FILE")]
    journal: Option<PathBuf>,
    /// The name server's port. Default: any free one.
    #[arg(long)]
    port: Option<u16>,
    /// Parent of the run's working directory. Default: the system temporary directory.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Keep the run's directory, with its logs and stores.
    #[arg(long)]
    keep: bool,
    /// Application to run during the test. Gets NAMESRV_ADDR, and SIGTERM at the end.
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
    #[command(flatten)]
    phases: Phases,
}

#[derive(Debug, Clone, Subcommand)]
enum Remote {
    /// Injects a fault into the cluster of `raftmq chaos --serve`.
    Do(remote::DoArgs),
}

fn topic(name: &str) -> Result<String, NameError> {
    validate_topic(name).map(|()| name.to_owned())
}

/// Runs the command. The exit code is 0 if the run has passed, 1 if it has failed, and 2 without a verdict.
pub fn run(mut arguments: ChaosArgs) -> ExitCode {
    open_files::raise_limit();
    arguments.seed.get_or_insert(clock::now_ms().unsigned_abs() % SEEDS);
    let runtime = tokio::runtime::Runtime::new().map_err(Failure::from);
    runtime.and_then(|runtime| runtime.block_on(arguments.play())).unwrap_or_else(|error| {
        output::diagnostic(format_args!("chaos: {error}"));
        ExitCode::from(EXIT_NO_VERDICT)
    })
}

impl ChaosArgs {
    fn duration(&self) -> Duration {
        self.duration.unwrap_or(if self.until_exit { DURATION_MAX } else { DURATION_DEFAULT })
    }

    /// Refuses a fault that this run cannot inject.
    fn check_action(&self, action: Action) -> Result<(), String> {
        let name = action.name();
        if action.needs_simulation() {
            return Err(format!("only the simulation can play {name}; use cargo sim -- --file"));
        }
        if action.kills_application() && (self.command.is_empty() || self.until_exit) {
            return Err(format!("{name} needs a command after --, and no --until-exit"));
        }
        Ok(())
    }

    fn scenario(&self) -> Result<Scenario, String> {
        let mut scenario = match &self.file {
            Some(path) => Scenario::read(path)?,
            None if self.serve => {
                Scenario { title: "Faults on request".to_owned(), ..Scenario::default() }
            }
            None => Scenario::drawn(self.seed.unwrap_or_default(), self.duration()),
        };
        if let Some(path) = &self.file {
            for fault in &scenario.faults {
                self.check_action(fault.action).map_err(|advice| {
                    format!("{}, line {}: {advice}", path.display(), fault.line)
                })?;
            }
        } else if self.app_faults {
            scenario.sends_per_second = LIGHT_SENDS_PER_SECOND;
        }
        if !self.config.is_empty() {
            scenario.use_brokers(&self.config, self.file.is_none())?;
        }
        for settings in scenario.more_groups.iter_mut().flatten().chain(&mut scenario.machines) {
            // No certificate has the run's addresses.
            settings.tls.retain(|key, _| self.keep_tls && !key.ends_with("authServerName"));
        }
        scenario.warnings().into_iter().for_each(output::diagnostic);
        Ok(scenario)
    }

    /// Returns the command line that reproduces this fault timeline.
    fn again(&self) -> String {
        let word = |text: &std::ffi::OsStr| quoted(&text.to_string_lossy());
        let mut words = vec![match &self.file {
            Some(path) => format!("--file {}", word(path.as_os_str())),
            None => format!(
                "--seed {} --duration {}s",
                self.seed.unwrap_or_default(),
                self.duration().as_secs()
            ),
        }];
        words.extend(self.config.iter().map(|path| format!("-c {}", word(path.as_os_str()))));
        let flags = [
            ("--app-faults", self.app_faults),
            ("--until-exit", self.until_exit),
            ("--keep-tls", self.keep_tls),
        ];
        words.extend(flags.iter().filter(|it| it.1).map(|it| it.0.to_owned()));
        words.extend(self.topics.iter().map(|topic| format!("--topic {}", quoted(topic))));
        words.extend(self.check.iter().map(|check| format!("--check {}", quoted(check))));
        words.extend(self.phases.words());
        words.extend(self.port.map(|port| format!("--port {port}")));
        words.extend(self.command.first().map(|_| "--".to_owned()));
        words.extend(self.command.iter().map(|it| word(it)));
        format!("raftmq chaos {}", words.join(" "))
    }

    fn result_files(&self) -> [(&'static str, &Option<PathBuf>); 3] {
        [("report", &self.report), ("json", &self.json), ("junit", &self.junit)]
    }

    async fn play(&self) -> Result<ExitCode, Failure> {
        if let Some(Remote::Do(arguments)) = &self.remote {
            return arguments.run().await.map(|()| ExitCode::SUCCESS);
        }
        let (parent, interrupted, scenario) =
            (std::os::unix::process::parent_id(), interrupted(), self.scenario()?);
        for (flag, path) in self.result_files() {
            if let Some(path) = path.as_ref().filter(|path| !path.with_file_name(".").is_dir()) {
                return Err(format!("--{flag} {}: make its directory first", path.display()).into());
            }
        }
        let messages = self.phases.messages.as_ref().map(|path| {
            raftmq_admin::everyday::read_messages(path, &self.topics[0])
                .map_err(|error| format!("--messages {}: {error}", path.display()))
        });
        let messages = messages.transpose()?.unwrap_or_default();
        if self.dry_run {
            output::announce(&scenario.title);
            scenario.faults.iter().for_each(output::announce);
            return Ok(ExitCode::SUCCESS);
        }
        let mut run = Run::new(self, self.cluster(&scenario).await?, &scenario)?;
        run.feed.messages = messages;
        let outcome = tokio::select! {
            biased;
            () = interrupted => Ok(None),
            code = self.run(&mut run, &scenario, parent) => code.map(Some),
        };
        let code = outcome.and_then(|code| {
            if !self.serve {
                run.verdict.is_interrupted = code.is_none();
                self.give_verdict(&mut run)?;
            }
            // A signal is the usual end of `--serve`.
            Ok(code.unwrap_or(
                if self.serve && self.command.is_empty() { 0 } else { EXIT_INTERRUPTED }.into(),
            ))
        });
        drop(run.feed);
        if let Some(application) = run.application {
            application.stop(self.phases.stop_timeout()).await;
        }
        run.cluster.remove(self.keep)?;
        code
    }

    async fn run(
        &self,
        run: &mut Run<'_>,
        scenario: &Scenario,
        parent: u32,
    ) -> Result<ExitCode, Failure> {
        if self.serve {
            return run.serve(parent).await;
        }
        run.environment
            .iter()
            .for_each(|(name, value)| output::diagnostic(format_args!("{name}={value}")));
        run.play(scenario).await?;
        Ok(if run.verdict.findings.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    async fn cluster(&self, scenario: &Scenario) -> Result<Cluster, Failure> {
        let parent = self.dir.clone().unwrap_or_else(std::env::temp_dir);
        let site = Site::build(&parent, self.port.unwrap_or(0), scenario)?;
        output::diagnostic(format_args!(
            "{}\ndirectory: {}",
            scenario.title,
            site.dir.path().display()
        ));
        let config = &site.groups[0].configs[0];
        let user = config
            .inner_client_authentication_credentials
            .clone()
            .map(|it| it.signing)
            .or(config.init_authentication_user.clone());
        let security = ClientSecurity::default()
            .with_credentials(user)
            .with_tls(Dialer::of_settings(config.tls_rules())?);
        let options =
            ClientOptions::new(&site.name_server.address.to_string()).with_instance_name("chaos");
        Ok(Cluster::new(site, Client::start_secured(options, security).await?))
    }

    fn give_verdict(&self, run: &mut Run<'_>) -> Result<(), Failure> {
        let (took, run_record) = (run.now(), run.records.lock().run_record.clone());
        if run.verdict.is_interrupted {
            run.list_failed_sends();
        }
        if run_record.faults() == 0 {
            run.remark("no fault was injected".to_owned());
        }
        run.list_faults();
        let (verdict, faults) =
            (&mut run.verdict, vec![("faults", run_record.faults().to_string())]);
        verdict.statistics = [faults, run_record.statistics(), verdict.statistics.clone()].concat();
        verdict.application.extend(run_record.application_statistics());
        output::announce(verdict.text());
        let texts = [verdict.html(&run_record), verdict.json(&run_record), verdict.junit(took)];
        for ((flag, path), text) in self.result_files().into_iter().zip(texts) {
            let Some(path) = path else { continue };
            let written = File::create(path).and_then(|mut file| file.write_all(text.as_bytes()));
            written.map_err(|error| format!("--{flag} {}: {error}", path.display()))?;
        }
        Ok(())
    }
}
