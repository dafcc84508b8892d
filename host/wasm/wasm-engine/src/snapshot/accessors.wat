;; The functions that `snapshot.rs` describes. `accessors.rs` replaces each word that starts with `@`.
(module
  @imports
  (global $offset (mut i32) (i32.const 0))

  (func (export "haptic-snapshot-start") @start)

  (func (export "haptic-snapshot-count-registers") (result i32) (i32.const @count))

  (func (export "haptic-snapshot-get-register") (param $index i32) (result i64)
    @getters
    (i64.load (i32.const 0)))

  (func (export "haptic-snapshot-set-register") (param $index i32) (param $value i64)
    @setters
    (i64.store (i32.const 0) (local.get $value)))

  ;; The result of a function must be in the memory: the address of the list, and then its length.
  (func (export "haptic-snapshot-read") (result i32)
    (i32.store (i32.const 0) (i32.const 0))
    (i32.store (i32.const 4) (i32.shl (memory.size) (i32.const 16)))
    (i32.const 0))

  (func (export "haptic-snapshot-resize") (param $pages i32)
    (if (i32.eq (memory.grow (i32.sub (local.get $pages) (memory.size))) (i32.const -1)) (then (unreachable))))

  (func (export "haptic-snapshot-seek") (param i32) (global.set $offset (local.get 0)))

  ;; The runtime copies the argument to the address that `realloc` returns, which is all that is needed.
  (func (export "haptic-snapshot-write") (param i32 i32))
  (func (export "realloc") (param i32 i32 i32 i32) (result i32) (global.get $offset)))
