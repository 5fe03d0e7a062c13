//! Tests the HTTP API and the web page.

mod auth;
mod history;
mod openapi;
mod page;
mod services;
