;; Returns the delivery's body, unchecked, as its verdict. The body is the first allocation on the heap, so it starts at
;; 0x8000, and pointers in it must allow for that. accept.wat describes the layout of a verdict.
(import "env" "memory" (memory 1))
(import "host" "body" (func $body (param i64 i64 i32)))
(func (export "handle") (result i32)
  ;; The body's address and length are written to 0x7c00.
  (call $body (i64.const 0) (i64.const 0x10000) (i32.const 0x7c00))
  (i32.const 0x8000))
