//! Emulated links, regions, and connections over them.

mod connections;
mod links;
mod packets;
mod regions;
mod tcp_and_quic;
