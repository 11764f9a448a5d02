;; Grows its memory by 1 MiB at a time until the host denies it. A second memory holds half of the allowed amount and
;; counts toward the same limit. The placeholder THEN is the code that runs afterwards.
(import "env" "memory" (memory $shared 1))
(memory $own 128)
;; The verdict: reject as malformed, without a reason.
(data (memory $shared) (i32.const 0x2000) (i32 2 3 0 0))
(func (export "handle") (result i32)
  (loop $more
    (br_if $more (i32.ne (memory.grow $shared (i32.const 16)) (i32.const -1))))
  (;THEN;)
  (i32.const 0x2000))
