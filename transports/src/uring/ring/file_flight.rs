//! A write to a file, whose memory is lent to the kernel by the rules of the [ring](super).

use std::io;
use std::os::fd::AsRawFd;

use io_uring::opcode;
use io_uring::types::Fd;

use super::{Completion, KernelOwned, Ring};
use crate::storage::{Begun, MAX_RUNS};
use crate::uring::operation::{FileEnd, Op, Tag};

/// The outgoing side of a file.
pub(in crate::uring) struct FileFlight {
    tag: Tag,
    load: KernelOwned<FileLoad>,
}

struct FileLoad {
    /// None when nothing is on its way.
    begun: Option<Begun>,
    /// Kept from one write to the next.
    runs: Vec<libc::iovec>,
}

impl FileFlight {
    pub(in crate::uring) fn new(tag: Tag) -> Self {
        Self { tag, load: KernelOwned::new(FileLoad { begun: None, runs: Vec::new() }) }
    }

    /// Takes a write, which [`submit`](Self::submit) starts.
    pub(in crate::uring) fn begin(&mut self, begun: Begun) {
        assert!(self.load.value.begun.is_none(), "one write at a time");
        self.load.value.begun = Some(begun);
    }

    /// Writes what is not yet in the file, or as much as one operation may.
    pub(in crate::uring) fn submit(&mut self, ring: &mut Ring) -> io::Result<()> {
        assert!(!self.load.out, "one operation at a time");
        let FileLoad { begun, runs } = &mut *self.load.value;
        let begun = begun.as_ref().expect("a write has begun");
        runs.clear();
        let iovec = |run: &[u8]| libc::iovec { iov_base: run.as_ptr().cast_mut().cast(), iov_len: run.len() };
        runs.extend(begun.rest().take(MAX_RUNS).map(iovec));
        let (fd, offset) = (Fd(begun.file().as_raw_fd()), begun.offset());
        let entry = opcode::Writev::new(fd, runs.as_ptr(), runs.len() as u32)
            .offset(offset)
            .rw_flags(begun.flags().bits().cast_signed())
            .build();
        // SAFETY: the list is in `self.load`, and so are the runs: nothing changes or frees them, or
        // closes the file, until `complete`, when the operation is complete.
        unsafe { ring.push(entry, Op::WriteFile, self.tag) }?;
        self.load.out = true;
        Ok(())
    }

    /// Handles a completion, and returns the write's outcome unless bytes remain to be written.
    pub(in crate::uring) fn complete(
        &mut self,
        completion: &Completion,
        ring: &mut Ring,
    ) -> io::Result<Option<FileEnd>> {
        assert_eq!((completion.op, completion.tag), (Op::WriteFile, self.tag));
        self.load.out = false;
        let begun = self.load.value.begun.as_mut().expect("a write has begun");
        match begun.took(completion.result().map(|bytes| bytes as usize)) {
            None => self.submit(ring).map(|()| None),
            Some(result) => Ok(self.load.value.begun.take().map(|begun| (begun, result))),
        }
    }
}
