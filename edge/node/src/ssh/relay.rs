//! Reaches the ports of a node whose SSH server forbids port forwarding, through an additional command on the same login.

use std::io::{self, Read as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use belay_wire::Relay;
use openssh::{Child, Session, Stdio};

use super::marker::skip_to_marker_blocking;
use super::{COMMAND_TIMEOUT, Ssh};

pub(super) struct RelayedPorts {
    relay: Arc<Relay>,
    input: UnixStream,
    ports: Arc<Mutex<Vec<u16>>>,
    _child: Child<Arc<Session>>,
}

impl Ssh {
    /// Returns a relay only if a trial port forward fails. The trial is needed because the OpenSSH client accepts any forward, and the
    /// server refuses it only when a client connects.
    pub(super) async fn relay_if_forbidden(&self) -> Option<RelayedPorts> {
        if self.has_plan_only_key {
            return None;
        }
        let ((input, stdin), (mut output, stdout)) = (UnixStream::pair().ok()?, UnixStream::pair().ok()?);
        let [stdin, stdout] = [stdin, stdout].map(|end| Stdio::from(OwnedFd::from(end)));
        let child = tokio::time::timeout(COMMAND_TIMEOUT, self.run_helper("relay", stdin, stdout)).await.ok()?.ok()?;
        // The helper first sends the number of a port on which it listens for the trial.
        let (output, trial_port) = in_a_thread(move || {
            let mut port = [0; 2];
            output.set_read_timeout(Some(COMMAND_TIMEOUT))?;
            skip_to_marker_blocking(&mut output)?;
            output.read_exact(&mut port)?;
            output.set_read_timeout(None)?;
            Ok((output, u16::from_be_bytes(port)))
        })
        .await?;
        let local_port = self.forward(&format!("127.0.0.1:{trial_port}")).await.ok()?;
        let answer = in_a_thread(move || {
            let mut trial = TcpStream::connect((Ipv4Addr::LOCALHOST, local_port))?;
            trial.set_read_timeout(Some(COMMAND_TIMEOUT))?;
            trial.read_exact(&mut [0])
        });
        if answer.await.is_some() {
            return None;
        }
        log::debug!("{} forbids port forwarding, so its helper relays the connections", self.to);
        let relay = Relay::new(input.try_clone().ok()?);
        let ports = Arc::<Mutex<Vec<u16>>>::default();
        let (receiver, opened) = (Arc::clone(&relay), Arc::clone(&ports));
        thread::spawn(move || {
            // The node must not reach anything through this machine.
            receiver.receive(output, |_| None);
            // Connect to each port to wake its thread, which then closes it. Probes detect a lost link only by a refused connection.
            for port in opened.lock().unwrap_or_else(PoisonError::into_inner).iter() {
                let _ = TcpStream::connect((Ipv4Addr::LOCALHOST, *port));
            }
        });
        Some(RelayedPorts { relay, input, ports, _child: child })
    }
}

async fn in_a_thread<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Option<T> {
    tokio::task::spawn_blocking(work).await.ok()?.ok()
}

impl RelayedPorts {
    /// Opens a local port that forwards to `address`, as seen from the node.
    pub(super) fn open(&self, address: &str) -> io::Result<u16> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let port = listener.local_addr()?.port();
        self.ports.lock().unwrap_or_else(PoisonError::into_inner).push(port);
        let (relay, address) = (Arc::clone(&self.relay), address.to_owned());
        thread::spawn(move || {
            for client in listener.incoming().take_while(|_| !relay.has_ended()).flatten() {
                relay.carry(client, &address);
            }
        });
        Ok(port)
    }

    pub(super) fn has_ended(&self) -> bool {
        self.relay.has_ended()
    }
}

impl Drop for RelayedPorts {
    fn drop(&mut self) {
        let _ = self.input.shutdown(Shutdown::Both);
    }
}
