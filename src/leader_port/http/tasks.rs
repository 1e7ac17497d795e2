//! Tasks that end with their owner.

use std::cell::RefCell;
use std::rc::{Rc, Weak};

use futures_util::FutureExt as _;
use hyper::rt::Executor;
use tokio::task::JoinSet;

#[derive(Default)]
pub struct Tasks(Rc<RefCell<JoinSet<()>>>);

#[derive(Clone)]
pub(super) struct Spawner(Weak<RefCell<JoinSet<()>>>);

impl Tasks {
    pub(super) fn spawner(&self) -> Spawner {
        Spawner(Rc::downgrade(&self.0))
    }
}

impl<F: Future + 'static> Executor<F> for Spawner {
    fn execute(&self, task: F) {
        let Some(tasks) = self.0.upgrade() else { return };
        let mut tasks = tasks.borrow_mut();
        while tasks.try_join_next().is_some() {}
        // Boxed, so that tokio's code for a task is in the program only once.
        tasks.spawn_local(task.map(drop).boxed_local());
    }
}
