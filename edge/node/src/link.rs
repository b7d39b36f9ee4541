//! The channel to the helper on one node: the handshake, requests with their deadlines, and file transfers.
//!
//! If a request fails or times out, its answer may still arrive later. The link is then permanently broken, so that a late answer is never
//! mistaken for the answer to another request. The meaning of a request is up to the callers.

use std::path::Path;
use std::process::Stdio;

use belay_facts::{Destination, Span};
use belay_wire::{Frame, FrameError, HELLO_VERSION, MAX_FRAME, Progress, Reply, Request, VirtualAddress};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::process::{Child, Command};

use crate::own_helper::find_helper;
use crate::ssh::Ssh;
use crate::{ApiTransport, LinkError};

/// How many bytes of a file go into one frame.
const CHUNK: usize = 1024 * 1024;
/// How long the handshake may take.
const HANDSHAKE_TIMEOUT: Span = Span::seconds(30);

/// A channel to the helper on one node. It carries one request at a time, each with a deadline.
///
/// Dropping the link closes the helper's input. The helper then finishes and journals its current step, and exits.
pub struct Link {
    node: String,
    identity: HelperIdentity,
    input: Box<dyn AsyncWrite + Send + Sync + Unpin>,
    output: Box<dyn AsyncRead + Send + Sync + Unpin>,
    /// A request ended without its answer, which may still arrive. The link therefore takes no more requests.
    broken: bool,
    peer: Peer,
    /// Whether every request is for the clone on that machine.
    on_clone: bool,
}

/// The process at the other end of the channel.
enum Peer {
    /// A helper on this machine. Tokio reaps the process after this is dropped, but never kills it, because it may be
    /// exchanging files.
    Local { _child: Option<Child> },
    /// A helper on another machine. Dropping this closes the helper's input.
    Remote { ssh: Box<Ssh>, _child: openssh::Child<std::sync::Arc<openssh::Session>> },
}

impl Drop for Link {
    fn drop(&mut self) {
        if !self.broken
            && let Peer::Remote { ssh, .. } = &self.peer
        {
            ssh.keep_for_next_link();
        }
    }
}

/// The helper that answered the handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HelperIdentity {
    pub version: String,
    pub boot_id: String,
    pub uid: u32,
    pub virtual_address: Option<VirtualAddress>,
}

/// The files of a request: one to send with it, or one to store the received bytes in.
#[derive(Default)]
struct Files<'a> {
    send: Option<(&'a mut (dyn AsyncRead + Send + Unpin), &'a Path)>,
    receive: Option<(&'a mut (dyn AsyncWrite + Send + Unpin), &'a Path)>,
}

impl Link {
    /// Opens the channel to a node: over SSH if there is a destination, else on this machine.
    ///
    /// # Errors
    /// If the node cannot be reached, or its helper cannot be started.
    pub async fn open(node: &str, destination: Option<&Destination>) -> Result<Self, LinkError> {
        log::debug!("connecting to {node}");
        #[cfg(feature = "mock-nodes")]
        if let Some(stream) = crate::mock::log_in(destination) {
            let (output, input) = tokio::io::split(stream?);
            return Self::shake_hands(node, Box::new(input), Box::new(output), Peer::Local { _child: None }).await;
        }
        match destination {
            Some(destination) => Self::open_remote(node, destination).await,
            None => Self::open_local(node).await,
        }
    }

    /// Connects over SSH, installs and starts the helper there, and does the handshake.
    async fn open_remote(node: &str, destination: &Destination) -> Result<Self, LinkError> {
        let mut ssh = Ssh::with_helper(destination).await?;
        let mut child = ssh.start_helper().await?;
        let (Some(input), Some(output)) = (child.stdin().take(), child.stdout().take()) else {
            return Err(LinkError::Confused { node: node.to_owned(), what: "start its helper".to_owned() });
        };
        Self::shake_hands(node, Box::new(input), Box::new(output), Peer::Remote { ssh: Box::new(ssh), _child: child })
            .await
    }

    /// Starts the helper on this machine and does the handshake.
    async fn open_local(node: &str) -> Result<Self, LinkError> {
        let path = find_helper(None)?;
        // The helper gets a process group of its own, so that a Ctrl-C at the terminal reaches only the coordinator.
        let spawned = Command::new(&path)
            .arg("serve")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn();
        let mut child = spawned.map_err(|source| LinkError::Spawn { path: path.display().to_string(), source })?;
        let (Some(input), Some(output)) = (child.stdin.take(), child.stdout.take()) else {
            return Err(LinkError::NoHelper { looked: path.display().to_string() });
        };
        Self::shake_hands(node, Box::new(input), Box::new(output), Peer::Local { _child: Some(child) }).await
    }

    /// Does the handshake over any pair of streams.
    async fn shake_hands(
        node: &str,
        input: Box<dyn AsyncWrite + Send + Sync + Unpin>,
        output: Box<dyn AsyncRead + Send + Sync + Unpin>,
        peer: Peer,
    ) -> Result<Self, LinkError> {
        let identity = HelperIdentity { version: String::new(), boot_id: String::new(), uid: 0, virtual_address: None };
        let mut link = Self { node: node.to_owned(), identity, input, output, broken: false, peer, on_clone: false };
        let hello = Request::Hello { version: HELLO_VERSION, by: Some(belay_journal::this_process()) };
        match link.call(&hello, "do the handshake", HANDSHAKE_TIMEOUT, |_| {}).await? {
            Reply::Hello { version, helper, boot_id, uid, virtual_address } if version == HELLO_VERSION => {
                link.identity = HelperIdentity { version: helper, boot_id, uid, virtual_address };
                Ok(link)
            }
            Reply::Hello { version, .. } => {
                Err(LinkError::Version { node: node.to_owned(), ours: HELLO_VERSION, theirs: version })
            }
            _ => Err(LinkError::Confused { node: node.to_owned(), what: "do the handshake".to_owned() }),
        }
    }

    #[must_use]
    pub const fn identity(&self) -> &HelperIdentity {
        &self.identity
    }

    /// How to reach the API server that listens at `server` on the node. Over SSH this opens a local port, which
    /// lasts as long as the link.
    ///
    /// # Errors
    /// If the port cannot be forwarded.
    pub async fn api_route(&self, server: &str) -> Result<ApiTransport, LinkError> {
        match &self.peer {
            Peer::Local { .. } => Ok(ApiTransport { server: server.to_owned(), forward: None }),
            Peer::Remote { ssh, .. } => {
                Ok(ApiTransport { server: server.to_owned(), forward: Some(ssh.port_to(server).await?) })
            }
        }
    }

    /// Sends every later request to the clone.
    pub(crate) const fn address_clone(&mut self) {
        self.on_clone = true;
    }

    /// Whether the helper runs on this machine. It then has the same user as this process.
    pub(crate) const fn is_local(&self) -> bool {
        matches!(self.peer, Peer::Local { .. })
    }

    /// Whether the link was opened with a planner's key, which can neither change anything nor read secrets.
    #[must_use]
    pub fn has_plan_only_key(&self) -> bool {
        matches!(&self.peer, Peer::Remote { ssh, .. } if ssh.has_plan_only_key)
    }

    /// Checks the SSH connection, and returns whether it is lost. Use it to find out why the API server behind it does
    /// not answer.
    pub async fn is_lost(&mut self) -> bool {
        if let Peer::Remote { ssh, .. } = &self.peer
            && !ssh.is_connected().await
        {
            self.broken = true;
        }
        self.broken
    }

    /// Whether the link takes no more requests.
    #[must_use]
    pub const fn is_broken(&self) -> bool {
        self.broken
    }

    #[must_use]
    pub fn node(&self) -> &str {
        &self.node
    }

    /// Sends a request and waits for the answer. `what` completes "a request to …" in errors.
    ///
    /// # Errors
    /// `Fault` if the helper refused the request or failed. After any other error it is unknown what the request did.
    pub async fn call(
        &mut self,
        request: &Request,
        what: &str,
        within: Span,
        progress: impl FnMut(Progress),
    ) -> Result<Reply, LinkError> {
        self.exchange(what, within, Files::default(), request, progress).await
    }

    /// Sends a request, followed by the content of the file `artifact`, and waits for the answer.
    ///
    /// # Errors
    /// The same as for `call`, and if the file cannot be read.
    pub async fn call_with_file(
        &mut self,
        request: &Request,
        artifact: &Path,
        what: &str,
        within: Span,
        progress: impl FnMut(Progress),
    ) -> Result<Reply, LinkError> {
        let opened = tokio::fs::File::open(artifact).await;
        let mut file = opened.map_err(|source| LinkError::File { path: artifact.display().to_string(), source })?;
        self.exchange(what, within, Files { send: Some((&mut file, artifact)), receive: None }, request, progress).await
    }

    /// Sends a request, followed by all bytes of `content`. `path` is only used in errors.
    pub(crate) async fn call_with_content(
        &mut self,
        request: &Request,
        content: (&mut (dyn AsyncRead + Send + Unpin), &Path),
        what: &str,
        within: Span,
    ) -> Result<Reply, LinkError> {
        self.exchange(what, within, Files { send: Some((content.0, content.1)), receive: None }, request, |_| {}).await
    }

    /// Sends a request and writes the bytes of the answer to `file`, which may also be memory. `path` is only used in errors.
    pub(crate) async fn call_into(
        &mut self,
        request: &Request,
        file: &mut (dyn AsyncWrite + Send + Unpin),
        path: &Path,
        what: &str,
        within: Span,
    ) -> Result<Reply, LinkError> {
        self.exchange(what, within, Files { send: None, receive: Some((file, path)) }, request, |_| {}).await
    }

    async fn exchange(
        &mut self,
        what: &str,
        within: Span,
        mut files: Files<'_>,
        request: &Request,
        mut progress: impl FnMut(Progress),
    ) -> Result<Reply, LinkError> {
        let node = self.node.clone();
        if self.broken {
            return Err(self.channel_error(what, FrameError::Closed));
        }
        // The caller may drop this future at any `await`. The link therefore counts as broken until the answer has
        // arrived.
        self.broken = true;
        let exchange = async {
            let for_clone = self.on_clone.then(|| Request::OnClone(Box::new(request.clone())));
            self.send(what, &Frame::Json(json(for_clone.as_ref().unwrap_or(request)))).await?;
            if let Some((file, path)) = &mut files.send {
                self.send_file(what, *file, path).await?;
            }
            loop {
                let payload = match self.receive(what).await? {
                    Frame::Json(payload) => payload,
                    Frame::Bytes(bytes) => {
                        let Some((file, path)) = &mut files.receive else {
                            return Err(self.channel_error(what, FrameError::Kind(b'B')));
                        };
                        let written = file.write_all(&bytes).await;
                        written.map_err(|source| LinkError::Write { path: path.display().to_string(), source })?;
                        continue;
                    }
                };
                let reply = serde_json::from_slice(&payload);
                match reply.map_err(|error| self.channel_error(what, FrameError::Io(std::io::Error::other(error))))? {
                    Reply::Progress(step) => progress(step),
                    Reply::Fault(fault) => return Err(LinkError::Fault(fault)),
                    reply => return Ok(reply),
                }
            }
        };
        // Requests and answers may hold secrets, so the log has neither.
        log::debug!("request to {node}: {what}");
        match tokio::time::timeout(within.duration(), exchange).await {
            Ok(answer) => {
                log::debug!("{node}: {}", answer.as_ref().map_or_else(ToString::to_string, |_| "done".to_owned()));
                self.broken = !matches!(answer, Ok(_) | Err(LinkError::Fault(_)));
                answer
            }
            Err(_) => Err(LinkError::Silent { node, what: what.to_owned(), within }),
        }
    }

    async fn send_file(
        &mut self,
        what: &str,
        mut file: &mut (dyn AsyncRead + Send + Unpin),
        path: &Path,
    ) -> Result<(), LinkError> {
        let failed = |source| LinkError::File { path: path.display().to_string(), source };
        loop {
            let mut chunk = Vec::with_capacity(CHUNK);
            (&mut file).take(CHUNK as u64).read_to_end(&mut chunk).await.map_err(failed)?;
            // An empty frame marks the end of the file.
            let is_end = chunk.is_empty();
            self.send(what, &Frame::Bytes(chunk)).await?;
            if is_end {
                return Ok(());
            }
        }
    }

    async fn send(&mut self, what: &str, frame: &Frame) -> Result<(), LinkError> {
        let mut bytes = Vec::new();
        let written = belay_wire::write_frame(&mut bytes, frame);
        let sent = match written {
            Ok(()) => self.input.write_all(&bytes).await.map_err(FrameError::Io),
            Err(error) => Err(error),
        };
        sent.map_err(|source| self.channel_error(what, source))
    }

    async fn receive(&mut self, what: &str) -> Result<Frame, LinkError> {
        let mut head = [0u8; 5];
        if let Err(error) = self.output.read_exact(&mut head).await {
            let closed = error.kind() == std::io::ErrorKind::UnexpectedEof;
            return Err(self.channel_error(what, if closed { FrameError::Closed } else { FrameError::Io(error) }));
        }
        let [a, b, c, d, kind] = head;
        let length = u32::from_be_bytes([a, b, c, d]);
        if length > MAX_FRAME {
            return Err(self.channel_error(what, FrameError::TooLong(length)));
        }
        if !matches!(kind, b'J' | b'B') {
            return Err(self.channel_error(what, FrameError::Kind(kind)));
        }
        let mut payload = Vec::new();
        let got = (&mut self.output).take(u64::from(length)).read_to_end(&mut payload).await;
        match got {
            Ok(n) if n as u64 == u64::from(length) => {}
            Ok(_) => return Err(self.channel_error(what, FrameError::Closed)),
            Err(error) => return Err(self.channel_error(what, FrameError::Io(error))),
        }
        Ok(if kind == b'J' { Frame::Json(payload) } else { Frame::Bytes(payload) })
    }

    fn channel_error(&self, what: &str, source: FrameError) -> LinkError {
        LinkError::Channel { node: self.node.clone(), what: what.to_owned(), source }
    }
}

fn json(request: &Request) -> Vec<u8> {
    // This never fails, because requests contain only plain data.
    serde_json::to_vec(request).unwrap_or_default()
}

#[cfg(test)]
mod tests;
