;; The host's random bytes, and its clocks, which are real only if the operator grants them.

(import "wasi:clocks/wall-clock@0.2.0" "now" (func $host_wall (param i32)))
(import "wasi:clocks/monotonic-clock@0.2.0" "now" (func $host_monotonic (result i64)))
(import "wasi:random/random@0.2.0" "get-random-u64" (func $host_random (result i64)))

;; The clocks in nanoseconds. The monotonic one advances with each reading, because the runtime waits for that.
(global $now (mut i64) (i64.const 1))
(global $wall (mut i64) (i64.const 0))
(global $last_host_monotonic (mut i64) (i64.const 0))

;; A component traps if it calls the host while the host allocates in it, and an allocation can start the garbage
;; collector, which reads the clocks. The package `haptic` therefore declares when the host may be called.
(global $uses_host_clocks (mut i32) (i32.const 0))

;; Returns the previous value.
(func (export "use_host_clocks") (param i32) (result i32)
  (global.get $uses_host_clocks)
  (global.set $uses_host_clocks (local.get 0)))

(func $read_wall
  ;; Go leaves the start of its memory unused.
  (call $host_wall (i32.const 0))
  (global.set $wall (i64.add (i64.mul (i64.load (i32.const 0)) (i64.const 1000000000)) (i64.load32_u (i32.const 8)))))

;; Returns the nanoseconds since its last call.
(func $elapsed (result i64) (local $before i64)
  (local.set $before (global.get $last_host_monotonic))
  (global.set $last_host_monotonic (call $host_monotonic))
  (i64.sub (global.get $last_host_monotonic) (local.get $before)))

;; The wall clock has the ID 0.
(func (export "clock_time_get") (param $clock i32) (param $precision i64) (param $time i32) (result i32) (local $step i64)
  (if (global.get $uses_host_clocks)
    (then (if (local.get $clock) (then (local.set $step (call $elapsed))) (else (call $read_wall)))))
  (if (i32.and (i64.eqz (local.get $step)) (i32.ne (local.get $clock) (i32.const 0)))
    (then (local.set $step (i64.const 1000))))
  (global.set $now (i64.add (global.get $now) (local.get $step)))
  (i64.store (local.get $time) (select (global.get $now) (global.get $wall) (local.get $clock)))
  (i32.const 0))

(func (export "random_get") (param $bytes i32) (param $length i32) (result i32) (local $index i32) (local $random i64)
  (block $done
    (loop $next
      (br_if $done (i32.eq (local.get $index) (local.get $length)))
      (if (i32.eqz (i32.and (local.get $index) (i32.const 7))) (then (local.set $random (call $host_random))))
      (i64.store8 (i32.add (local.get $bytes) (local.get $index)) (local.get $random))
      (local.set $random (i64.shr_u (local.get $random) (i64.const 8)))
      (local.set $index (i32.add (local.get $index) (i32.const 1)))
      (br $next)))
  (i32.const 0))
