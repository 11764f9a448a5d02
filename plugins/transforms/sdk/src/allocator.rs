//! Serves the first allocations from static memory, because growing the memory costs the host system calls for each event.
#![allow(unsafe_code, reason = "an allocator hands out raw memory")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

const SIZE: usize = 40 << 10;

static mut ARENA: [u8; SIZE] = [0; SIZE];
static USED: AtomicUsize = AtomicUsize::new(0);

struct ArenaFirst;

#[global_allocator]
static ALLOCATOR: ArenaFirst = ArenaFirst;

fn arena() -> *mut u8 {
    (&raw mut ARENA).cast()
}

fn is_in_arena(block: *mut u8) -> bool {
    block.addr().wrapping_sub(arena().addr()) < SIZE
}

// SAFETY: the target has no threads, and each aligned range of the arena is returned only once. All other blocks come from
// `System`, and only those are passed back to it.
unsafe impl GlobalAlloc for ArenaFirst {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let start =
            (arena().addr() + USED.load(Relaxed)).next_multiple_of(layout.align()) - arena().addr();
        if layout.size() > SIZE.saturating_sub(start) {
            return unsafe { System.alloc(layout) };
        }
        USED.store(start + layout.size(), Relaxed);
        arena().wrapping_add(start)
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        if !is_in_arena(block) {
            unsafe { System.dealloc(block, layout) };
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if !is_in_arena(block) {
            return unsafe { System.realloc(block, layout, size) };
        }
        let moved = unsafe { self.alloc(Layout::from_size_align_unchecked(size, layout.align())) };
        if !moved.is_null() {
            unsafe { moved.copy_from_nonoverlapping(block, layout.size().min(size)) };
        }
        moved
    }
}
