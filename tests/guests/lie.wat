;; Returns the bytes that replace the placeholder VERDICT, valid or not. They start at 0x2000, and accept.wat describes
;; their layout. The placeholder PAGES adds zeroed pages to the two that world.wat provides.
(import "env" "memory" (memory $memory 1))
(data (i32.const 0x2000) (;VERDICT;))
(func (export "handle") (result i32)
  (drop (memory.grow (i32.const (;PAGES;))))
  (i32.const 0x2000))
