//! Tests the HTTP API and the web page.

mod auth;
mod history;
mod history_samples;
mod host_network;
mod openapi;
mod page;
mod services;
