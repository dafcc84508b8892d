//! Request plugins from the templates and the guide.
