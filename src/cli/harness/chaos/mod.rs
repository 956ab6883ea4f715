//! `raftmq chaos`: injects faults into a real loopback cluster while a verified workload and the user's application
//! run.
//!
//! Invariant: the command touches only processes and directories that it created, and leaves none behind.

mod application;
mod cluster;

mod relay;
mod run;
mod site;

use std::ffi::OsString;
use std::fs::File;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use raftmq_base::{clock, open_files, output};
use raftmq_client::{Client, ClientOptions, ClientSecurity};
use raftmq_scenario::page::Page;
use raftmq_scenario::{Action, Scenario, parse_duration, quoted};

use self::cluster::Cluster;
use self::run::{Measured, Run};
use self::site::Site;
use crate::supervisor::interrupted;

const EXIT_NO_VERDICT: u8 = 2;
const EXIT_INTERRUPTED: u8 = 130;
/// Upper bound of generated seeds, which keeps them easy to type.
const SEEDS: u64 = 1_000_000;

/// An error that prevents a pass or fail result.
type Failure = Box<dyn std::error::Error>;

/// Arguments of `raftmq chaos`.
#[derive(Debug, Clone, Args)]
pub struct ChaosArgs {
    /// Run this scenario file.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seed", "duration"])]
    file: Option<PathBuf>,
    /// Seed for the random faults. Default: a new seed.
    #[arg(long)]
    seed: Option<u64>,
    /// How long to inject random faults.
    #[arg(long, default_value = "1m", value_name = "TIME", value_parser = parse_duration)]
    duration: Duration,
    /// Broker configuration file, whose paths and addresses are ignored. Give one, or one per member.
    #[arg(short = 'c', long = "configFile", value_name = "FILE")]
    config: Vec<PathBuf>,
    /// Write an HTML report to this file.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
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
}

/// Runs the command. The exit code is 0 if the run has passed, 1 if it has failed, and 2 without a verdict.
pub fn run(mut arguments: ChaosArgs) -> ExitCode {
    open_files::raise_limit();
    arguments.seed.get_or_insert(clock::now_ms().unsigned_abs() % SEEDS);
    let runtime = tokio::runtime::Runtime::new().map_err(Failure::from);
    runtime.and_then(|runtime| runtime.block_on(arguments.play())).unwrap_or_else(|error| {
        output::remark(format_args!("chaos: {error}"));
        ExitCode::from(EXIT_NO_VERDICT)
    })
}

impl ChaosArgs {
    fn scenario(&self) -> Result<Scenario, String> {
        let mut scenario = match &self.file {
            Some(path) => Scenario::read(path)?,
            None => Scenario::drawn(self.seed.unwrap_or_default(), self.duration),
        };
        let unreal = scenario.faults.iter().find(|fault| !Action::REAL.contains(&fault.action));
        if let Some((path, fault)) = self.file.as_ref().zip(unreal) {
            let (path, line, name) = (path.display(), fault.line, fault.action.name());
            return Err(format!(
                "{path}, line {line}: only the simulation can play {name}; use cargo sim -- --file"
            ));
        }
        if self.file.is_none() && self.config.len() > scenario.machines.len() {
            scenario.machines.resize(self.config.len(), Default::default());
        }
        if !self.config.is_empty() {
            scenario.use_brokers(&self.config)?;
        }
        scenario.warnings().into_iter().for_each(output::remark);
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
                self.duration.as_secs()
            ),
        }];
        words.extend(self.config.iter().map(|path| format!("-c {}", word(path.as_os_str()))));
        words.extend(self.port.map(|port| format!("--port {port}")));
        words.extend(self.command.first().map(|_| "--".to_owned()));
        words.extend(self.command.iter().map(|it| word(it)));
        format!("raftmq chaos {}", words.join(" "))
    }

    async fn play(&self) -> Result<ExitCode, Failure> {
        let (interrupted, scenario) = (interrupted(), self.scenario()?);
        if let Some(path) = self.report.as_ref().filter(|path| !path.with_file_name(".").is_dir()) {
            return Err(format!("--report {}: make its directory first", path.display()).into());
        }
        let parent = self.dir.clone().unwrap_or_else(std::env::temp_dir);
        let site = Site::build(&parent, self.port.unwrap_or(0), &scenario.machines)?;
        output::remark(format_args!(
            "{}\ndirectory: {}",
            scenario.title,
            site.dir.path().display()
        ));
        site.environment()
            .iter()
            .for_each(|(name, value)| output::remark(format_args!("{name}={value}")));
        let config = &site.configs[0];
        let user = config
            .inner_client_authentication_credentials
            .clone()
            .or(config.init_authentication_user.clone());
        let options =
            ClientOptions::new(&site.name_server.address.to_string()).with_instance_name("chaos");
        let client =
            Client::start_secured(options, ClientSecurity::default().with_credentials(user))
                .await?;
        let mut run = Run::new(Cluster::new(site, client), &scenario);
        let outcome = tokio::select! {
            biased;
            () = interrupted => Ok(None),
            measured = run.play(&scenario, &self.command) => measured.map(Some),
        };
        let verdict = outcome.and_then(|measured| match measured {
            Some(measured) => self.give_verdict(&scenario, &run, &measured),
            None => Ok(ExitCode::from(EXIT_INTERRUPTED)),
        });
        if let Some(application) = run.application {
            application.stop().await;
        }
        run.cluster.remove(self.keep)?;
        verdict
    }

    fn give_verdict(
        &self,
        scenario: &Scenario,
        run: &Run,
        measured: &Measured,
    ) -> Result<ExitCode, Failure> {
        let (Measured { figures, groups }, findings, again) =
            (measured, &run.findings, &self.again());
        groups.lines().for_each(output::announce);
        figures
            .iter()
            .for_each(|(name, value)| output::announce(format_args!("{name:<14}{value}")));
        findings.iter().for_each(|finding| output::announce(format_args!("FOUND {finding}")));
        let verdict = if findings.is_empty() { "passed" } else { "failed" };
        output::announce(format_args!("{:<14}{verdict}\n{again}", "verdict"));
        if let Some(path) = &self.report {
            let run_record = &run.records.lock().run_record;
            let html =
                Page { title: &scenario.title, run_record, figures, findings, groups, again }
                    .html();
            let written = File::create(path).and_then(|mut file| file.write_all(html.as_bytes()));
            written.map_err(|error| format!("--report {}: {error}", path.display()))?;
        }
        Ok(if findings.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}
