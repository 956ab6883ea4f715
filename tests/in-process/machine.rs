//! A machine whose memory and disk use the test chooses.

use std::path::Path;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex};

use raft_log::{Fatal, RealDisk};
use raftmq_broker::{Host, ThisMachine};
use raftmq_replication::FatalHandler;
use raftmq_state_machine::store::StoreError;
use raftmq_state_machine::store::checkpoint::CheckpointStore;
use raftmq_state_machine::store::worker::Worker;

/// The machine that runs the tests, except for these values.
#[derive(Debug, Clone, Copy)]
pub struct Machine {
    /// The memory that the broker sees.
    pub memory_bytes: u64,
    /// The disk use that the broker sees. The real disk does not count, because other programs may have filled it.
    pub used_percent: u8,
}

impl Default for Machine {
    fn default() -> Machine {
        Machine { memory_bytes: ThisMachine.memory_bytes(), used_percent: 50 }
    }
}

/// A machine that records fatal errors. Exiting, as a real one does, would end all tests of this process.
#[derive(Debug, Clone)]
pub struct TestHost {
    pub machine: Machine,
    /// The disk use now. A test may change it while the member runs.
    pub used_percent: Arc<AtomicU8>,
    pub fatal_errors: Arc<Mutex<Vec<Fatal>>>,
}

impl Host for TestHost {
    type Disk = RealDisk;

    fn disk(&self) -> RealDisk {
        ThisMachine.disk()
    }

    fn open_checkpoint(&self, dir: &Path) -> Result<Box<dyn CheckpointStore>, StoreError> {
        ThisMachine.open_checkpoint(dir)
    }

    fn start_worker(&self) -> std::io::Result<Worker> {
        ThisMachine.start_worker()
    }

    fn memory_bytes(&self) -> u64 {
        self.machine.memory_bytes
    }

    fn cores(&self) -> u64 {
        ThisMachine.cores()
    }

    fn boot(&self) -> String {
        ThisMachine.boot()
    }

    fn disk_gauge(&self) -> impl Fn(&Path) -> u8 + Send + Sync + 'static {
        let used_percent = Arc::clone(&self.used_percent);
        move |_| used_percent.load(Ordering::Relaxed)
    }

    fn on_fatal(&self) -> FatalHandler {
        let errors = Arc::clone(&self.fatal_errors);
        Arc::new(move |fatal| errors.lock().unwrap().push(fatal))
    }
}
