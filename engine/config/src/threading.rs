//! Named threads that share one copy of the code that starts them.

use std::io;
use std::thread::{Builder, JoinHandle};

/// Starts a named thread. The standard library compiles its `spawn` again for each closure, and this one once for each result.
pub fn spawn_named<T: Send + 'static>(
    name: impl Into<String>,
    body: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    let body: Box<dyn FnOnce() -> T + Send> = Box::new(body);
    Builder::new().name(name.into()).spawn(body)
}
