//! Tests every command and file shown in the Markdown files that `blocks` lists.
//!
//! The `rules` module defines how each is tested, or why it cannot be tested.

mod blocks;
mod cluster;
mod controllers;
mod demo;
mod demo_cluster;
mod diagnostics;
mod files;
mod images;
mod local;
mod migration;
mod recipes;
mod rules;
mod workdir;
