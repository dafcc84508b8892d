//! Tests that a plugin with WASI's sockets or HTTP loads, and that each call is denied.

use haptic_model::traits::PluginFailureKind;
use haptic_plugin_host::{LoadErrorReason, PluginSettings, Purity};
use serde_json::Value;

use crate::{
    built::{settings, shared_host, unique},
    wat::Counter,
};

const IMPORTS: &str = r#"
    (import "wasi:sockets/network@0.2.6" (instance $network
      (export "network" (type (sub resource)))
      (type $codes (enum "unknown" "access-denied"))
      (export "error-code" (type (eq $codes)))))
    (alias export $network "network" (type $handle))
    (alias export $network "error-code" (type $error))
    (import "wasi:sockets/instance-network@0.2.6" (instance $instance
      (alias outer 1 $handle (type $outer))
      (export "network" (type $own (eq $outer)))
      (export "instance-network" (func (result (own $own))))))
    (import "wasi:sockets/tcp-create-socket@0.2.6" (instance $tcp
      (alias outer 1 $error (type $outer))
      (export "error-code" (type $code (eq $outer)))
      (export "create-tcp-socket" (func (result (result (error $code)))))))
    (import "wasi:http/types@0.2.6" (instance $http
      (export "fields" (type $fields (sub resource)))
      (export "[constructor]fields" (func (result (own $fields))))))
    (core module $scratch (memory (export "memory") 1))
    (core instance $scratch (instantiate $scratch))
    (alias core export $scratch "memory" (core memory $results))
    (core func $network (canon lower (func $instance "instance-network")))
    (core func $socket (canon lower (func $tcp "create-tcp-socket") (memory $results)))
    (core func $fields (canon lower (func $http "[constructor]fields")))
    (core module $caller
      (import "scratch" "memory" (memory 1))
      (import "wasi" "socket" (func $socket (param i32)))
      (func (export "socket") (result i32) (call $socket (i32.const 0)) (i32.load16_u (i32.const 0))))
    (core instance $caller (instantiate $caller
      (with "scratch" (instance $scratch))
      (with "wasi" (instance (export "socket" (func $socket))))))
    (core instance $host
      (export "network" (func $network))
      (export "socket" (func $caller "socket"))
      (export "fields" (func $fields)))"#;

fn load(configure: &str, settings: &PluginSettings) -> Result<(), LoadErrorReason> {
    let counter = Counter {
        imports: IMPORTS,
        with: r#"(with "host" (instance $host))"#,
        fields: r#"(import "host" "network" (func $network (result i32)))
            (import "host" "socket" (func $socket (result i32)))
            (import "host" "fields" (func $fields (result i32)))"#,
        configure,
    };
    let loaded = shared_host().load(&unique("network"), &counter.assemble(), None, settings);
    loaded.map(drop).map_err(|error| error.reason)
}

#[test]
fn creating_a_socket_returns_access_denied() {
    // The first byte marks an error, and the second is its code.
    let configure = "(drop (call $network)) (if (i32.ne (call $socket) (i32.const 0x0101)) (then (unreachable)))";
    load(configure, &settings(Value::Null)).unwrap();
}

#[test]
fn a_call_that_cannot_return_an_error_stops_the_plugin() {
    let error = load("(drop (call $fields))", &settings(Value::Null)).unwrap_err();
    assert!(
        matches!(&error, LoadErrorReason::Start(PluginFailureKind::Trap { message }, _) if message.contains("denied")),
        "{error:?}"
    );
}

#[test]
fn such_a_plugin_is_not_pure() {
    let pure = PluginSettings {
        purity: Purity::Pure,
        ..settings(Value::Null)
    };
    assert!(matches!(load("", &pure), Err(LoadErrorReason::NotPure(_))));
}
