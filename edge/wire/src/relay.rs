//! Carries many TCP connections over one pair of pipes, for a node whose SSH server forbids port forwards (ADR 0005).
//!
//! A frame contains the number of its connection, followed by data. The first frame of a connection contains the address to connect to,
//! and an empty frame closes it. Both ends use threads, so that a busy coordinator is not mistaken for an unresponsive API.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

use crate::{Frame, read_frame, write_frame};

const OPEN: u8 = b'O';
const DATA: u8 = b'D';
const CHUNK: usize = 32 * 1024;

type Connections = BTreeMap<u64, Sender<Vec<u8>>>;

/// One end of the pipes.
pub struct Relay {
    output: Mutex<Box<dyn Write + Send>>,
    /// `None` after the other end has disconnected.
    open: Mutex<Option<Connections>>,
    next: AtomicU64,
}

impl Relay {
    pub fn new(output: impl Write + Send + 'static) -> Arc<Self> {
        Arc::new(Self {
            output: Mutex::new(Box::new(output)),
            open: Mutex::new(Some(BTreeMap::new())),
            next: AtomicU64::new(0),
        })
    }

    /// Asks the other end to connect to `address`, and relays between `client` and that connection. On failure, `client` is closed.
    pub fn carry(self: &Arc<Self>, client: TcpStream, address: &str) {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let (relay, incoming) = (Arc::clone(self), self.register(id));
        self.send(OPEN, id, address.as_bytes());
        thread::spawn(move || relay.copy_both_ways(id, Some(client), incoming));
    }

    /// Dispatches frames from the other end until it disconnects. `connect` opens the connections that it requests.
    pub fn receive(self: &Arc<Self>, mut input: impl Read, connect: fn(&str) -> Option<TcpStream>) {
        while let Ok(Frame::Bytes(frame)) = read_frame(&mut input) {
            let Some(([kind, id @ ..], bytes)) = frame.split_first_chunk::<9>() else { break };
            let id = u64::from_be_bytes(*id);
            if *kind == OPEN {
                let (relay, incoming, address) =
                    (Arc::clone(self), self.register(id), String::from_utf8_lossy(bytes).into_owned());
                thread::spawn(move || relay.copy_both_ways(id, connect(&address), incoming));
            } else if bytes.is_empty() {
                self.unregister(id);
            } else if let Some(connection) = self.connections().as_ref().and_then(|open| open.get(&id)) {
                let _ = connection.send(bytes.to_vec());
            }
        }
        *self.connections() = None;
    }

    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.connections().is_none()
    }

    fn connections(&self) -> MutexGuard<'_, Option<Connections>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn register(&self, id: u64) -> Receiver<Vec<u8>> {
        let (sender, incoming) = mpsc::channel();
        if let Some(open) = self.connections().as_mut() {
            open.insert(id, sender);
        }
        incoming
    }

    fn unregister(&self, id: u64) {
        if let Some(open) = self.connections().as_mut() {
            open.remove(&id);
        }
    }

    /// If the pipe is broken, `receive` notices it and ends all connections.
    fn send(&self, kind: u8, id: u64, bytes: &[u8]) {
        let frame = Frame::Bytes([&[kind][..], &id.to_be_bytes(), bytes].concat());
        let _ = write_frame(&mut *self.output.lock().unwrap_or_else(PoisonError::into_inner), &frame);
    }

    /// Copies data between `stream` and the other end until either closes, and then reports the connection as closed.
    fn copy_both_ways(&self, id: u64, stream: Option<TcpStream>, incoming: Receiver<Vec<u8>>) {
        thread::scope(|scope| {
            if let Some(mut stream) = stream.as_ref() {
                let _ = stream.set_nodelay(true);
                scope.spawn(move || {
                    let _ = incoming.iter().try_for_each(|bytes| stream.write_all(&bytes));
                    let _ = stream.shutdown(Shutdown::Both);
                });
                let mut chunk = vec![0; CHUNK];
                while let Ok(length @ 1..) = stream.read(&mut chunk) {
                    self.send(DATA, id, chunk.get(..length).unwrap_or_default());
                }
            }
            self.unregister(id);
            self.send(DATA, id, &[]);
        });
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn connections_stay_apart_and_end_with_their_server_or_with_the_pipes() {
        let (near, far) = UnixStream::pair().unwrap();
        let start = |pipe: &UnixStream, connect: fn(&str) -> Option<TcpStream>| {
            let relay = Relay::new(pipe.try_clone().unwrap());
            let (receiver, input) = (Arc::clone(&relay), pipe.try_clone().unwrap());
            thread::spawn(move || receiver.receive(input, connect));
            relay
        };
        let relay = start(&near, |_| None);
        start(&far, |address| TcpStream::connect(address).ok());
        let [endpoint, server] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let open = |address: &str| {
            let client = TcpStream::connect(endpoint.local_addr().unwrap()).unwrap();
            relay.carry(endpoint.accept().unwrap().0, address);
            client
        };
        let pair = || (open(&server.local_addr().unwrap().to_string()), server.accept().unwrap().0);
        let rest = |mut stream: TcpStream| {
            let mut all = Vec::new();
            stream.read_to_end(&mut all).unwrap();
            all
        };
        let ((slow, mut large), (mut asks, asked), (idle, _silent)) = (pair(), pair(), pair());
        let long: Vec<u8> = (0..=250).cycle().take(20_000_000).collect();
        large.write_all(&long).unwrap();
        asks.write_all(b"question").unwrap();
        drop((large, asks));
        assert_eq!(rest(asked), b"question");
        assert!(rest(open("no address")).is_empty());
        assert!(rest(slow) == long && !relay.has_ended());
        far.shutdown(Shutdown::Both).unwrap();
        assert!(rest(idle).is_empty() && relay.has_ended());
    }
}
