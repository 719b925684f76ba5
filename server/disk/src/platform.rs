//! The system calls that differ between Linux and macOS.
//!
//! This file uses only `std` and `rustix`, so that `cargo xtask test platforms` can compile it for
//! other targets in seconds. No other file of the server depends on the target.

pub use system::{
    lower_thread_priority, max_open_files, send_tcp_ack, socket_address, sync_all, sync_data,
};

/// Returns a number that a file keeps for its life, and that a copy of it does not have: the time of
/// its birth. Inodes are used again, and change with each mount on some file systems. Only macOS,
/// which can copy that time, needs them too.
pub fn file_identity(file: &std::fs::Metadata) -> Option<u128> {
    use std::os::unix::fs::MetadataExt;

    let born = file.created().ok()?.duration_since(std::time::UNIX_EPOCH).ok()?.as_nanos();
    let inode = if cfg!(target_os = "macos") { file.ino() } else { 0 };
    (born > 0).then_some(u128::from(inode) << 64 | born)
}

#[cfg(target_os = "linux")]
mod system {
    use std::ffi::OsStr;
    use std::fs::File;
    use std::io;
    use std::net::TcpStream;
    use std::os::fd::BorrowedFd;
    use std::os::linux::net::{SocketAddrExt, TcpStreamExt};
    use std::os::unix::net::SocketAddr;

    use rustix::process::{getpid, getpriority_process, setpriority_process};

    /// Makes the contents and the length of a file durable.
    pub fn sync_data(file: &File) -> io::Result<()> {
        file.sync_data()
    }

    /// Makes a file or a directory durable, with all its metadata.
    pub fn sync_all(file: &File) -> io::Result<()> {
        file.sync_all()
    }

    /// Returns the highest limit of open files that a process can set; `None` means no limit.
    pub fn max_open_files(hard_limit: Option<u64>) -> Option<u64> {
        hard_limit
    }

    /// Returns the address of a Unix socket. A name that begins with `@` is an abstract one.
    pub fn socket_address(name: &OsStr) -> io::Result<SocketAddr> {
        match name.as_encoded_bytes().strip_prefix(b"@") {
            Some(name) => SocketAddr::from_abstract_name(name),
            None => SocketAddr::from_pathname(name),
        }
    }

    /// Acknowledges the bytes that a TCP socket has received, now. If that fails, they are acknowledged later.
    pub fn send_tcp_ack(socket: BorrowedFd<'_>) {
        let _ = socket.try_clone_to_owned().and_then(|own| TcpStream::from(own).set_quickack(true));
    }

    /// Makes this thread nicer than its process by so much, if the system allows it.
    pub fn lower_thread_priority(niceness: i32) {
        if let Ok(usual) = getpriority_process(Some(getpid())) {
            let _ = setpriority_process(None, usual + niceness);
        }
    }
}

#[cfg(target_os = "macos")]
mod system {
    use std::ffi::OsStr;
    use std::fs::File;
    use std::io;
    use std::os::fd::BorrowedFd;
    use std::os::unix::net::SocketAddr;

    use rustix::fs::{fcntl_fullfsync, fsync};
    use rustix::io::{Errno, retry_on_intr};

    /// The highest limit of open files that every version accepts (setrlimit(2)).
    const OPEN_MAX: u64 = 10_240;

    /// Makes the contents and the length of a file durable.
    pub fn sync_data(file: &File) -> io::Result<()> {
        sync_all(file)
    }

    /// Makes a file or a directory durable, with all its metadata. Here `fsync` leaves the bytes in
    /// the drive's cache, so it is used only where `F_FULLFSYNC` does not exist, as on SMB.
    pub fn sync_all(file: &File) -> io::Result<()> {
        let synced = match retry_on_intr(|| fcntl_fullfsync(file)) {
            Err(Errno::NOTSUP | Errno::NOTTY | Errno::INVAL) => retry_on_intr(|| fsync(file)),
            other => other,
        };

        Ok(synced?)
    }

    /// Returns the highest limit of open files that a process can set. The usual hard limit is
    /// "unlimited", which the system does not grant.
    pub fn max_open_files(hard_limit: Option<u64>) -> Option<u64> {
        hard_limit.or(Some(OPEN_MAX))
    }

    /// Returns the address of a Unix socket.
    pub fn socket_address(name: &OsStr) -> io::Result<SocketAddr> {
        SocketAddr::from_pathname(name)
    }

    /// Does nothing: here a program cannot ask for a single acknowledgement.
    pub fn send_tcp_ack(_socket: BorrowedFd<'_>) {}

    /// Does nothing: here all threads of a process have the same niceness.
    pub fn lower_thread_priority(_niceness: i32) {}
}
