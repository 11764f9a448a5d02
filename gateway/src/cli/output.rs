//! Standard output that tolerates a closed pipe.

use std::io::{self, ErrorKind, Write};

/// A writer that discards output after its reader has closed the pipe, as `head` does. The command then runs to
/// completion, keeps its exit code and reports no write error.
pub(super) struct IgnoreBrokenPipe<'a> {
    out: &'a mut dyn Write,
    is_closed: bool,
}

impl<'a> IgnoreBrokenPipe<'a> {
    pub(super) fn new(out: &'a mut dyn Write) -> Self {
        Self {
            out,
            is_closed: false,
        }
    }

    fn ignore_broken_pipe<T>(&mut self, result: io::Result<T>, fallback: T) -> io::Result<T> {
        match result {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {
                self.is_closed = true;
                Ok(fallback)
            }
            other => other,
        }
    }
}

impl Write for IgnoreBrokenPipe<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.is_closed {
            return Ok(bytes.len());
        }
        let write_result = self.out.write(bytes);
        self.ignore_broken_pipe(write_result, bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.is_closed {
            return Ok(());
        }
        let flushed = self.out.flush();
        self.ignore_broken_pipe(flushed, ())
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    /// Accepts the given number of bytes, then fails like a closed pipe.
    struct ClosingPipe(usize);

    impl Write for ClosingPipe {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0 = self
                .0
                .checked_sub(bytes.len())
                .ok_or(ErrorKind::BrokenPipe)?;
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// Fails every write like a full disk.
    struct FullDisk;

    impl Write for FullDisk {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(ErrorKind::StorageFull.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_broken_pipe_is_ignored_and_other_errors_are_not() {
        let mut head = ClosingPipe(3);
        let mut out = IgnoreBrokenPipe::new(&mut head);
        for _ in 0..3 {
            out.write_all(b"ab").unwrap();
            out.flush().unwrap();
        }
        assert!(
            IgnoreBrokenPipe::new(&mut FullDisk)
                .write_all(b"a")
                .is_err()
        );
    }
}
