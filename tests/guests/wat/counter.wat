;; Filters without a frame, whose state is a global and a grown memory. A test replaces `@imports@` with parts of the
;; component, `@with@` with arguments of the module, `@fields@` with parts of the module, and `@configure@` with instructions.
;;
;; The filter returns one digit: 1 for the start function, 2 for `configure`, 4 for the grown memory, and 1 for each earlier call.
(component
  @imports@
  (core module $m
    @fields@
    (memory (export "memory") 1)
    (global $next (mut i32) (i32.const 1024))
    (global $sum (mut i64) (i64.const 0))
    (func $start (global.set $sum (i64.add (global.get $sum) (i64.const 1))))
    (start $start)
    (func (export "realloc") (param i32 i32 i32 i32) (result i32)
      (global.get $next)
      (global.set $next (i32.add (global.get $next) (i32.and (i32.add (local.get 3) (i32.const 7)) (i32.const -8)))))
    (func (export "configure") (param i32 i32) (result i32)
      (i32.store (i32.const 4) (i32.const 2))
      (drop (memory.grow (i32.const 2)))
      (i32.store (i32.const 140000) (i32.const 4))
      @configure@
      (i32.const 16))
    (func (export "declarations") (result i32) (i32.const 32))
    (func (export "call") (param i32 i32 i32 i32 i32 i32 i32 i32) (result i32)
      (i32.store8 (i32.const 80)
        (i32.add
          (i32.add (i32.const 48) (i32.wrap_i64 (global.get $sum)))
          (i32.add (i32.load (i32.const 4)) (i32.load (i32.const 140000)))))
      (global.set $sum (i64.add (global.get $sum) (i64.const 1)))
      (i32.const 64))
    (data (i32.const 32) "\28\00\00\00\01\00\00\00" "\38\00\00\00\04\00\00\00" "\38\00\00\00\04\00\00\00" "echo")
    (data (i32.const 68) "\50\00\00\00\01\00\00\00"))
  (core instance $i (instantiate $m @with@))
  (alias core export $i "memory" (core memory $memory))
  (alias core export $i "realloc" (core func $realloc))

  (type $declaration' (record (field "name" string) (field "doc" string)))
  (export $declaration "declaration" (type $declaration'))
  (type $filter-error' (variant (case "refused" string) (case "failed" string)))
  (export $filter-error "filter-error" (type $filter-error'))
  (func $configure (param "config" string) (result (result (error string)))
    (canon lift (core func $i "configure") (memory $memory) (realloc $realloc)))
  (func $declarations (result (list $declaration)) (canon lift (core func $i "declarations") (memory $memory)))
  (func $call (param "name" string) (param "value" string) (param "positional" (list string))
    (param "named" (list (tuple string string))) (result (result string (error $filter-error)))
    (canon lift (core func $i "call") (memory $memory) (realloc $realloc)))
  (instance $filters
    (export "declaration" (type $declaration))
    (export "filter-error" (type $filter-error))
    (export "configure" (func $configure))
    (export "declarations" (func $declarations))
    (export "call" (func $call)))
  (export "haptic:plugin/template-filters@1.0.0" (instance $filters)))
