;; Recurses without end.
(import "env" "memory" (memory 1))
(func $down (param $depth i64) (result i32)
  ;; The call is not in tail position, so that no compiler can turn it into a loop.
  (i32.add (call $down (i64.add (local.get $depth) (i64.const 1))) (i32.const 1)))
(func (export "handle") (result i32)
  (call $down (i64.const 0)))
