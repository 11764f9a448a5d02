;; Traps immediately.
(import "env" "memory" (memory 1))
(func (export "handle") (result i32)
  (unreachable))
