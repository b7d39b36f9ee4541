//! `belay-helper relay`: opens the connections that a port forward would, if the SSH server forbids those.

use std::io::{self, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::thread;

use belay_wire::Relay;

/// First prints a port that answers with one byte, so that the coordinator can try a forward. Ends with its input.
///
/// # Errors
/// If that port cannot be opened.
pub fn relay() -> io::Result<()> {
    let trial = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    io::stdout().write_all(&trial.local_addr()?.port().to_be_bytes())?;
    io::stdout().flush()?;
    thread::spawn(move || trial.accept().and_then(|(mut client, _)| client.write_all(b"!")));
    Relay::new(io::stdout()).receive(io::stdin(), |address| TcpStream::connect(address).ok());
    Ok(())
}
