//! Standard output that tolerates a closed pipe.

use std::io::{self, ErrorKind, Write};

/// A writer that discards output after its reader has closed the pipe, as `head` does. The command then runs to
/// completion, keeps its exit code and reports no write error.
pub(super) struct IgnoreBrokenPipe<'a> {
    out: &'a mut dyn Write,
    is_left: bool,
}

impl<'a> IgnoreBrokenPipe<'a> {
    pub(super) fn of(out: &'a mut dyn Write) -> Self {
        Self {
            out,
            is_left: false,
        }
    }

    fn take<T>(&mut self, result: io::Result<T>, instead: T) -> io::Result<T> {
        match result {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {
                self.is_left = true;
                Ok(instead)
            }
            other => other,
        }
    }
}

impl Write for IgnoreBrokenPipe<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.is_left {
            return Ok(bytes.len());
        }
        let written = self.out.write(bytes);
        self.take(written, bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.is_left {
            return Ok(());
        }
        let flushed = self.out.flush();
        self.take(flushed, ())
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
    fn a_reader_that_leaves_is_no_error_and_other_failures_are() {
        let mut head = ClosingPipe(3);
        let mut out = IgnoreBrokenPipe::of(&mut head);
        for _ in 0..3 {
            out.write_all(b"ab").unwrap();
            out.flush().unwrap();
        }
        assert!(IgnoreBrokenPipe::of(&mut FullDisk).write_all(b"a").is_err());
    }
}
