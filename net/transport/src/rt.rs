//! The runtime as the shell sees it, tokio or madsim: no other file names either.

use std::future::Future;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::ops::ControlFlow;
use std::os::fd::BorrowedFd;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::BytesMut;
use quipu_protocol::time::{Instant, Now, Timestamp};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf, ReadHalf, WriteHalf};

#[cfg(not(madsim))]
mod io_halves {
    pub(super) use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
}
#[cfg(madsim)]
mod io_halves {
    pub(super) type OwnedReadHalf = tokio::io::ReadHalf<tokio::net::TcpStream>;
    pub(super) type OwnedWriteHalf = tokio::io::WriteHalf<tokio::net::TcpStream>;
}
use io_halves::{OwnedReadHalf, OwnedWriteHalf};
pub use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

/// The two clocks of the process, as the machine needs them.
#[derive(Clone, Debug)]
pub struct Clock {
    start: tokio::time::Instant,
}

/// The machine's monotonic clock starts here and not at 0, so that "an hour ago" is a valid time.
const CLOCK_ORIGIN: Duration = Duration::from_secs(365 * 24 * 3600);

impl Clock {
    /// Starts the monotonic clock.
    pub fn start() -> Clock {
        Clock { start: tokio::time::Instant::now() }
    }

    /// Returns the time of both clocks.
    pub fn now(&self) -> Now {
        let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Now { mono: self.mono(), wall: Timestamp(since_1970.as_millis() as i64) }
    }

    /// Returns the time of the monotonic clock.
    pub fn mono(&self) -> Instant {
        Instant((CLOCK_ORIGIN + self.start.elapsed()).as_micros() as u64)
    }

    /// Sleeps until `next`, or forever if it is `None`.
    pub async fn alarm(&self, next: Option<Instant>) {
        match next {
            Some(moment) => self.sleep_until(moment).await,
            None => std::future::pending().await,
        }
    }

    /// Sleeps until a time of the monotonic clock. Returns at once if it has passed. May be late by
    /// up to a millisecond.
    pub async fn sleep_until(&self, moment: Instant) {
        let wait = moment.since(self.mono());
        if !wait.is_zero() {
            sleep(wait).await;
        }
    }
}

/// Sleeps for a duration.
pub async fn sleep(wait: Duration) {
    tokio::time::sleep(wait).await;
}

/// Sleeps if the simulator has drawn a delay.
#[cfg(madsim)]
async fn delay(wait: Option<Duration>) {
    if let Some(wait) = wait {
        sleep(wait).await;
    }
}

/// Waits for a future for at most `limit`. Returns `None` if it took longer.
pub async fn timeout<F: Future>(limit: Duration, future: F) -> Option<F::Output> {
    tokio::time::timeout(limit, future).await.ok()
}

/// Waits for the first of two futures. If both are ready, `a` wins.
pub async fn first<A, B>(a: impl Future<Output = A>, b: impl Future<Output = B>) -> Either<A, B> {
    tokio::select! {
        biased;
        a = a => Either::First(a),
        b = b => Either::Second(b),
    }
}

/// The result of the future that completed first.
pub enum Either<A, B> {
    /// The result of `a`.
    First(A),
    /// The result of `b`.
    Second(B),
}

/// Lets other tasks run.
pub async fn yield_now() {
    tokio::task::yield_now().await;
}

/// Starts tasks from any thread, including a lane's worker, which belongs to no runtime.
#[derive(Clone, Debug)]
pub struct Spawner {
    #[cfg(not(madsim))]
    runtime: tokio::runtime::Handle,
}

impl Spawner {
    /// Returns a spawner for the current runtime.
    pub fn current() -> Spawner {
        Spawner {
            #[cfg(not(madsim))]
            runtime: tokio::runtime::Handle::current(),
        }
    }

    /// Starts a task that nobody waits for.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        #[cfg(not(madsim))]
        drop(self.runtime.spawn(task));
        #[cfg(madsim)]
        drop(tokio::spawn(task));
    }

    /// Runs work that may block on a disk, on a thread pool of its own.
    pub fn spawn_blocking(&self, work: impl FnOnce() + Send + 'static) {
        #[cfg(not(madsim))]
        drop(self.runtime.spawn_blocking(|| with_after_work(work)));
        #[cfg(madsim)]
        drop(tokio::spawn(async move {
            delay(crate::chaos::disk_delay()).await;
            work();
        }));
    }
}

/// Runs work that may block on a disk, while the runtime continues with other tasks.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    #[cfg(not(madsim))]
    match tokio::task::spawn_blocking(|| with_after_work(work)).await {
        Ok(value) => value,
        Err(failed) => std::panic::resume_unwind(failed.into_panic()),
    }

    #[cfg(madsim)]
    {
        delay(crate::chaos::disk_delay()).await;
        work()
    }
}

/// What a thread calls after blocking work, if the program has named something.
static AFTER_WORK: OnceLock<fn()> = OnceLock::new();

/// Names a function that the threads for blocking work and of [`start_worker`] call before they wait
/// for more. The simulator has no such threads.
pub fn call_after_work(function: fn()) {
    AFTER_WORK.get_or_init(|| function);
}

#[cfg(not(madsim))]
fn with_after_work<T>(work: impl FnOnce() -> T) -> T {
    let result = work();

    AFTER_WORK.get().into_iter().for_each(|function| function());
    result
}

/// Runs work that may block for ever, without taking a thread from the disks. Returns `None` if the
/// system has no thread for it.
pub async fn on_own_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    #[cfg(not(madsim))]
    {
        let (done, result) = oneshot::channel();
        std::thread::Builder::new().spawn(move || drop(done.send(work()))).ok()?;
        result.await.ok()
    }

    #[cfg(madsim)]
    Some(blocking(work).await)
}

/// Runs a computation of more than about a millisecond. On a multi-threaded runtime, other threads
/// take over this thread's tasks meanwhile.
pub fn computing<T>(work: impl FnOnce() -> T) -> T {
    #[cfg(not(madsim))]
    {
        use tokio::runtime::{Handle, RuntimeFlavor};
        if Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread {
            return tokio::task::block_in_place(work);
        }
    }

    work()
}

/// A bell that wakes a worker. Any thread may ring it; several rings before the worker wakes count
/// as one.
#[derive(Debug, Default)]
pub struct Bell {
    #[cfg(not(madsim))]
    rung: Mutex<bool>,
    #[cfg(not(madsim))]
    ringing: std::sync::Condvar,
    #[cfg(madsim)]
    rung: Notify,
}

impl Bell {
    /// Wakes the worker. If it is busy, its next wait returns at once.
    pub fn ring(&self) {
        #[cfg(not(madsim))]
        {
            *self.rung.lock().expect("no panic under this lock") = true;
            self.ringing.notify_one();
        }
        #[cfg(madsim)]
        self.rung.notify_one();
    }

    #[cfg(not(madsim))]
    fn wait(&self) {
        let mut rung = self.rung.lock().expect("no panic under this lock");
        while !*rung {
            rung = self.ringing.wait(rung).expect("no panic under this lock");
        }
        *rung = false;
    }
}

/// Starts a worker that calls `work` each time the bell has been rung, until `work` breaks. The
/// worker is a thread, since it waits for disks; in the simulator, where threads are forbidden, it
/// is a task.
pub fn start_worker(
    name: &str,
    bell: Arc<Bell>,
    mut work: impl FnMut() -> ControlFlow<()> + Send + 'static,
) -> io::Result<()> {
    #[cfg(not(madsim))]
    {
        let rounds = move || {
            loop {
                bell.wait();
                if with_after_work(&mut work).is_break() {
                    return;
                }
            }
        };

        std::thread::Builder::new().name(name.to_owned()).spawn(rounds).map(drop)
    }

    #[cfg(madsim)]
    {
        let _ = name;
        drop(tokio::spawn(async move {
            loop {
                bell.rung.notified().await;
                delay(crate::chaos::disk_delay()).await;
                if work().is_break() {
                    return;
                }
            }
        }));

        Ok(())
    }
}

/// Pauses a worker. Does nothing in the simulator, where a worker is a task.
pub fn pause(rest: Duration) {
    #[cfg(not(madsim))]
    std::thread::sleep(rest);
    #[cfg(madsim)]
    let _ = rest;
}

/// A listening TCP socket.
pub struct Listener(tokio::net::TcpListener);

impl Listener {
    /// Listens at an address. Port 0 means any free port.
    pub async fn bind(address: SocketAddr) -> io::Result<Listener> {
        #[cfg(not(madsim))]
        return tokio::net::TcpListener::from_std(listen(address)?).map(Listener);
        #[cfg(madsim)]
        tokio::net::TcpListener::bind(address).await.map(Listener)
    }

    /// Returns the local address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    /// Accepts the next connection, with Nagle's algorithm off. Returns its two halves and the
    /// remote address. A client with IPv4 has its IPv4 address, also on a socket for IPv6.
    pub async fn accept(&self) -> io::Result<(ReadSide, WriteSide, SocketAddr)> {
        let (stream, mut peer) = self.0.accept().await?;
        peer.set_ip(peer.ip().to_canonical());

        let (read, write) = halves(stream);
        Ok((read, write, peer))
    }
}

/// Returns a listening socket that does not block. `[::]` stands for all addresses of IPv4 and
/// IPv6, as in Java, whatever the system's default is.
///
/// # Errors
/// Fails if the address cannot be bound.
#[cfg(not(madsim))]
pub fn listen(address: SocketAddr) -> io::Result<std::net::TcpListener> {
    /// The most connections that wait to be accepted. The system may allow fewer.
    const BACKLOG: i32 = 1024;

    let domain = socket2::Domain::for_address(address);
    let socket = socket2::Socket::new(domain, socket2::Type::STREAM, None)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;

    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Connects to a host name or address. Tries the addresses of a name in turn.
pub async fn connect(host: &str, port: u16) -> io::Result<(ReadSide, WriteSide)> {
    #[cfg(not(madsim))]
    let target = &addresses_of(host, port).await?[..];
    #[cfg(madsim)]
    let target = (host, port);

    tokio::net::TcpStream::connect(target).await.map(halves)
}

/// Connects to an address, with Nagle's algorithm off. Returns the two halves of the connection.
pub async fn connect_to(address: SocketAddr) -> io::Result<(ReadSide, WriteSide)> {
    tokio::net::TcpStream::connect(address).await.map(halves)
}

/// Returns the addresses of a host name or an address.
pub async fn addresses_of(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }

    #[cfg(not(madsim))]
    {
        let host = host.to_owned();
        look_up(move || crate::names::addresses_of(&host, port)).await
    }

    #[cfg(madsim)]
    Ok(tokio::net::lookup_host((host, port)).await?.collect())
}

/// Runs a name lookup on a thread of its own. The name of a stopped container can take 20 s, and a
/// lookup cannot be cancelled. On the runtime's threads it would delay reads from disk, and the end
/// of the process.
#[cfg(not(madsim))]
async fn look_up<T: Send + 'static>(
    lookup: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    static THREADS: Semaphore = Semaphore::const_new(256);
    let permit = THREADS.acquire().await.map_err(io::Error::other)?;
    let (answer, answered) = oneshot::channel();
    std::thread::Builder::new()
        .name("quipu-lookup".into())
        .spawn(move || drop((answer.send(lookup()), permit)))?;
    answered.await.map_err(io::Error::other)?
}

fn halves(stream: tokio::net::TcpStream) -> (ReadSide, WriteSide) {
    // If this fails, the connection only has a higher latency.
    let _ = stream.set_nodelay(true);
    #[cfg(not(madsim))]
    let (read, write) = stream.into_split();
    #[cfg(madsim)]
    let (read, write) = tokio::io::split(stream);
    (ReadSide::Plain(read), WriteSide::Plain(write))
}

/// A stream of bytes in both directions, such as a connection before or after a TLS handshake.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// Joins the halves of a new connection.
pub(crate) fn join(halves: (ReadSide, WriteSide)) -> Box<dyn Socket> {
    match halves {
        (ReadSide::Plain(read), WriteSide::Plain(write)) => Box::new(tokio::io::join(read, write)),
        (ReadSide::Shared(read), WriteSide::Plain(write)) => Box::new(tokio::io::join(read, write)),
        _ => unreachable!("a connection is secured once"),
    }
}

/// Splits a secured connection. It is closed once both halves are dropped.
pub(crate) fn split(socket: Box<dyn Socket>) -> (ReadSide, WriteSide) {
    let (read, write) = tokio::io::split(socket);
    (ReadSide::Secured(read), WriteSide::Secured(write))
}

/// The reading half of a connection.
pub enum ReadSide {
    /// Of a TCP socket.
    Plain(OwnedReadHalf),
    /// Of a socket after a handshake.
    Secured(ReadHalf<Box<dyn Socket>>),
    /// Of a TCP socket that has [`TcpAcks`].
    Shared(SharedReadHalf),
}

/// The reading half of a TCP socket, which stays within reach below TLS.
pub struct SharedReadHalf(Arc<Mutex<OwnedReadHalf>>);

impl AsyncRead for SharedReadHalf {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0.lock().expect("no panic under this lock")).poll_read(context, buffer)
    }
}

/// The acknowledgements of a TCP socket. Usually the system delays them, until a response carries them.
#[derive(Default)]
pub struct TcpAcks(Weak<Mutex<OwnedReadHalf>>);

/// The system call that sends an acknowledgement, if the program has named one.
static SEND_ACK: OnceLock<fn(BorrowedFd<'_>)> = OnceLock::new();

impl TcpAcks {
    /// Names the system call for all sockets of this process. It depends on the operating system.
    pub fn send_with(send: fn(BorrowedFd<'_>)) {
        SEND_ACK.get_or_init(|| send);
    }

    /// Acknowledges the bytes that have arrived, now.
    pub fn send(&self) {
        let Some(_send) = SEND_ACK.get() else { return };
        let Some(_socket) = self.0.upgrade() else { return };

        #[cfg(not(madsim))]
        _send(std::os::fd::AsFd::as_fd(_socket.lock().expect("no panic under this lock").as_ref()));
    }
}

impl ReadSide {
    /// Returns this half with the acknowledgements of its socket, which must not be secured yet.
    pub fn with_acks(self) -> (ReadSide, TcpAcks) {
        match self {
            ReadSide::Plain(socket) if !cfg!(madsim) => {
                let shared = Arc::new(Mutex::new(socket));
                let acks = TcpAcks(Arc::downgrade(&shared));
                (ReadSide::Shared(SharedReadHalf(shared)), acks)
            }
            other => (other, TcpAcks::default()),
        }
    }

    /// Reads the bytes that have arrived into the buffer's spare capacity. Returns 0 at the end of
    /// the stream.
    pub async fn read(&mut self, buffer: &mut BytesMut) -> io::Result<usize> {
        let socket = match self {
            ReadSide::Plain(socket) => socket,
            ReadSide::Secured(socket) => return socket.read_buf(buffer).await,
            ReadSide::Shared(socket) => return socket.read_buf(buffer).await,
        };
        #[cfg(not(madsim))]
        return socket.read_buf(buffer).await;
        #[cfg(madsim)]
        {
            use bytes::BufMut;
            let read = socket.read_buf(&mut buffer.limit(crate::chaos::part())).await;
            if matches!(read, Ok(0) | Err(_)) {
                delay(crate::chaos::close_delay()).await;
            }
            read
        }
    }
}

/// The writing half of a connection. Dropping a plain one closes the connection in that direction.
pub enum WriteSide {
    /// Of a TCP socket.
    Plain(OwnedWriteHalf),
    /// Of a socket after a handshake.
    Secured(WriteHalf<Box<dyn Socket>>),
}

impl WriteSide {
    /// Writes as much as the socket takes without waiting. Fails with `WouldBlock` if it takes
    /// nothing.
    pub fn try_write(&self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        #[cfg(not(madsim))]
        if let WriteSide::Plain(socket) = self {
            // `send` is cheaper than `writev`, which passes through the file system's layer.
            return match parts {
                [whole] => socket.try_write(whole),
                _ => socket.try_write_vectored(parts),
            };
        }
        // Other sockets need a flush, which only a task can wait for.
        let _ = parts;
        Err(io::ErrorKind::WouldBlock.into())
    }

    /// Writes some of the parts, and waits until that is possible.
    pub async fn write(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        #[cfg(madsim)]
        delay(crate::chaos::write_delay()).await;
        #[cfg(madsim)]
        let bytes = crate::chaos::accepted_bytes(parts)?;
        #[cfg(madsim)]
        let parts = &[IoSlice::new(&bytes)];
        let socket: &mut (dyn AsyncWrite + Send + Unpin) = match self {
            WriteSide::Plain(socket) => socket,
            WriteSide::Secured(socket) => socket,
        };
        let written = socket.write_vectored(parts).await?;

        // TLS and the simulator may hold bytes back until a flush.
        socket.flush().await?;
        Ok(written)
    }
}

/// Runs a future on a runtime of its own, for the tests of the shell.
#[cfg(not(madsim))]
pub fn block_on<F: Future>(future: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

#[cfg(not(madsim))]
#[test]
fn lookup_that_hangs_delays_neither_reads_nor_the_end_of_the_runtime() {
    let runtime =
        tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).build().unwrap();
    let (release, released) = std::sync::mpsc::channel();
    let hanging =
        look_up(move || released.recv_timeout(Duration::from_secs(60)).map_err(io::Error::other));

    assert!(matches!(runtime.block_on(first(hanging, blocking(|| ()))), Either::Second(())));
    drop(runtime);
    release.send(()).expect("the lookup is still running");
}
