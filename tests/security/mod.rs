//! Tests that kubesup protects Secrets, limits its permissions and withstands hostile clients and programs.

pub mod admission;
mod attack;
mod isolation;
mod private_output;
mod private_settings;
mod restart;
mod secrecy;
mod secret_storage;
