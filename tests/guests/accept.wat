;; Accepts every delivery, and takes the event id from the `x-id` header.
;;
;; A verdict starts with its case (0 accept, 1 respond, 2 reject), and the case's fields follow from byte 4. An event is
;; 120 bytes long, with these field offsets: id 0, ordering-key 12, event-type 24, signed-at 40, occurred-at 56,
;; sequence 72, response 84, extra 108. The first byte of an option says whether it has a value.
(import "env" "memory" (memory 1))
(import "host" "header" (func $header (param i32 i32 i32)))
(data (i32.const 0x1000) "x-id")
;; The verdict: accept, with one event at address 0x2010.
(data (i32.const 0x2000) (i32 0 0x2010 1))
(func (export "handle") (result i32)
  ;; The header's value is an optional string, like the event's first field, so it is written there directly.
  (call $header (i32.const 0x1000) (i32.const 4) (i32.const 0x2010))
  (i32.const 0x2000))
