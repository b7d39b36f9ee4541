//! `connect`: opens TCP connections from the node, to find out whether its network reaches pods and services.

use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use belay_wire::Fault;

use crate::files::fault::{Attempt as _, refused};

/// How many addresses one request may have. Each gets a thread for a moment.
const MAX_TARGETS: usize = 256;

/// Connects to all targets at the same time and closes the connections at once. Returns for each why it failed, or an empty
/// text.
///
/// # Errors
/// If a target is not an address with a port, or if there are too many.
pub fn connect(targets: &[String], within: Duration) -> Result<Vec<String>, Fault> {
    if targets.len() > MAX_TARGETS {
        return Err(refused(format!("{} addresses exceed the limit of {MAX_TARGETS}", targets.len())));
    }
    let parse =
        |target: &String| target.parse::<SocketAddr>().attempt(|| format!("`{target}` is not an address with a port"));
    let addresses = targets.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
    Ok(std::thread::scope(|scope| {
        let connecting: Vec<_> = addresses
            .iter()
            .map(|address| {
                scope.spawn(move || {
                    TcpStream::connect_timeout(address, within).map_or_else(|e| e.to_string(), |_| String::new())
                })
            })
            .collect();
        connecting
            .into_iter()
            .map(|one| one.join().unwrap_or_else(|_| "the connection was not attempted".to_owned()))
            .collect()
    }))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn each_target_says_whether_it_was_reached() {
        let open = TcpListener::bind("127.0.0.1:0").unwrap();
        let closed = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let targets = [open.local_addr().unwrap().to_string(), closed.to_string()];
        let why = connect(&targets, Duration::from_secs(5)).unwrap();
        assert!(why[0].is_empty() && why[1].contains("refused"), "{why:?}");
        assert!(connect(&["n1:80".into()], Duration::from_secs(1)).is_err(), "the helper has no resolver");
    }
}
