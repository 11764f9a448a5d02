;; Makes the host read the whole body in an endless loop. Each call costs the guest itself only a few instructions. The
;; placeholder CALL is the host call.
(import "env" "memory" (memory 1))
(import "env" "top" (global $top (mut i32)))
(import "host" "json" (func $json (param i32 i32 i32)))
(import "host" "json-in" (func $json-in (param i32 i32 i32 i32 i32)))
(import "host" "json-all" (func $json-all (param i32 i32 i32)))
(import "host" "json-all-in" (func $json-all-in (param i32 i32 i32 i32 i32)))
(import "host" "body" (func $body (param i64 i64 i32)))
(import "host" "form" (func $form (param i32)))
(import "host" "sorted-form" (func $sorted-form (param i32)))
(import "host" "header" (func $header (param i32 i32 i32)))
(import "host" "option" (func $option (param i32 i32 i32)))
(import "host" "digest" (func $digest (param i32 i32 i32 i32)))
(import "host" "verify-mac" (func $verify-mac (param i32 i32 i32 i32 i32 i32 i32 i32) (result i32)))
(import "host" "verify-signature" (func $verify-signature
  (param i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i32) (result i32)))
(import "host" "verify-token" (func $verify-token (param i32 i32 i32 i32) (result i32)))
;; A JSON pointer, the name of a secret, and the name of a public key.
(data (i32.const 0x1000) "/no/such/keysecretpublic")
;; A message that consists of one segment, the body. Each segment is 12 bytes long.
(data (i32.const 0x1100) (i32 1 0 0))
;; A list that contains only the JSON pointer.
(data (i32.const 0x1200) (i32 0x1000 12))
(func (export "handle") (result i32)
  (loop $again
    (;CALL;)
    ;; Reset the heap to discard the data that the host copied in.
    (global.set $top (i32.const 0x8000))
    (br $again))
  (unreachable))
