//! The values of [`Finding::detail`](crate::Finding::detail) that the host reads. The pipeline sets those about validators.
//! The enum `Detail` of the translator describes the others.

pub const AUDITED: &str = "Audited";
pub const CANARY_DEFAULT_BACKEND: &str = "CanaryDefaultBackend";
pub const CLOSED_BY_NEIGHBOUR: &str = "ClosedByNeighbour";
pub const CONFLICTING_KEYS: &str = "ConflictingKeys";
pub const ENDPOINT_PORT_NOT_FOUND: &str = "EndpointPortNotFound";
pub const FOREIGN_KEYS: &str = "ForeignKeys";
pub const HEADER_BUFFER_TOO_LARGE: &str = "HeaderBufferTooLarge";
pub const IGNORED_KEYS: &str = "IgnoredKeys";
pub const INGRESS_OVERLAP: &str = "IngressOverlap";
pub const LITERAL_PATH: &str = "LiteralPath";
pub const NO_MAIN_INGRESS: &str = "NoMainIngress";
pub const NO_READY_ENDPOINTS: &str = "NoReadyEndpoints";
pub const NOT_FOUND: &str = "NotFound";
pub const PORT_NOT_FOUND: &str = "PortNotFound";
pub const ROUTE_SKIPPED: &str = "RouteSkipped";
pub const TOLERATED: &str = "Tolerated";
pub const UNENFORCED_KEYS: &str = "UnenforcedKeys";
pub const UNKNOWN_KEYS: &str = "UnknownKeys";
pub const UNUSED_WITH_PASSTHROUGH: &str = "UnusedWithPassthrough";
