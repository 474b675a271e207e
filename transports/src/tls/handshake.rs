//! The handshake of a session, which rustls carries out. It ends with the keys of both directions.

use std::io;

use quorumbench_protocols::{NodeId, Payload};
use rustls::client::{ClientConnectionData, UnbufferedClientConnection};
use rustls::kernel::KernelConnection;
use rustls::server::{ServerConnectionData, UnbufferedServerConnection};
use rustls::unbuffered::{ConnectionState, UnbufferedStatus};
use rustls::{CommonState, ConnectionTrafficSecrets, ExtractedSecrets};

use super::config::{Configs, is_of_node, server_name};

/// Room for one record of a handshake. The longest has a certificate of under 1 KiB.
const MAX_RECORD_BYTES: usize = 4096;

/// A TLS handshake in progress, as client or as server.
pub(super) struct Handshake {
    side: Side,
    /// The beginning of a record.
    received: Vec<u8>,
}

enum Side {
    Client(UnbufferedClientConnection),
    Server(UnbufferedServerConnection),
}

/// The secrets of a finished handshake, from which rustls derives later keys.
pub(super) enum KeySchedule {
    Client(KernelConnection<ClientConnectionData>),
    Server(KernelConnection<ServerConnectionData>),
}

impl Handshake {
    pub(super) fn connect(configs: &Configs, peer: NodeId) -> io::Result<Self> {
        let client = UnbufferedClientConnection::new(configs.client.clone(), server_name(peer));
        Ok(Self { side: Side::Client(client.map_err(io::Error::other)?), received: Vec::new() })
    }

    pub(super) fn accept(configs: &Configs) -> io::Result<Self> {
        let server = UnbufferedServerConnection::new(configs.server.clone());
        Ok(Self { side: Side::Server(server.map_err(io::Error::other)?), received: Vec::new() })
    }

    /// Takes the peer's `records`, and returns those of the response, if any.
    pub(super) fn respond(&mut self, records: &Payload) -> io::Result<Vec<u8>> {
        records.pieces().iter().for_each(|piece| self.received.extend_from_slice(piece));
        let mut response = Vec::new();
        loop {
            let (discard, goes_on) = match &mut self.side {
                Side::Client(client) => step(client.process_tls_records(&mut self.received), &mut response)?,
                Side::Server(server) => step(server.process_tls_records(&mut self.received), &mut response)?,
            };
            self.received.drain(..discard);
            if !goes_on {
                return Ok(response);
            }
        }
    }

    pub(super) fn is_finished(&self) -> bool {
        !self.state().is_handshaking()
    }

    /// Returns the first keys of a finished handshake.
    ///
    /// # Errors
    /// If the other end has the certificate of another node than `peer`, or has sent more than its handshake.
    pub(super) fn finish(self, peer: NodeId) -> io::Result<(ExtractedSecrets, KeySchedule)> {
        // The verifier of clients knows only that the run's authority has signed the certificate.
        if !self.state().peer_certificates().is_some_and(|chain| is_of_node(chain, peer)) || !self.received.is_empty() {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        match self.side {
            Side::Client(client) => {
                client.dangerous_into_kernel_connection().map(|(secrets, rest)| (secrets, KeySchedule::Client(rest)))
            }
            Side::Server(server) => {
                server.dangerous_into_kernel_connection().map(|(secrets, rest)| (secrets, KeySchedule::Server(rest)))
            }
        }
        .map_err(io::Error::other)
    }

    fn state(&self) -> &CommonState {
        match &self.side {
            Side::Client(client) => client,
            Side::Server(server) => server,
        }
    }
}

/// Appends what rustls has to send to `response`. Returns the number of bytes that it has consumed, and whether it has more to do.
fn step<Data>(status: UnbufferedStatus<'_, '_, Data>, response: &mut Vec<u8>) -> io::Result<(usize, bool)> {
    match status.state.map_err(io::Error::other)? {
        ConnectionState::EncodeTlsData(mut data) => {
            let mut record = [0; MAX_RECORD_BYTES];
            let len = data.encode(&mut record).map_err(io::Error::other)?;
            response.extend_from_slice(&record[..len]);
        }
        ConnectionState::TransmitTlsData(data) => data.done(),
        ConnectionState::BlockedHandshake | ConnectionState::WriteTraffic(_) => return Ok((status.discard, false)),
        _ => return Err(io::ErrorKind::InvalidData.into()),
    }
    Ok((status.discard, true))
}

impl KeySchedule {
    /// Returns the next key for sending, with its first sequence number.
    pub(super) fn next_sending(&mut self) -> io::Result<(u64, ConnectionTrafficSecrets)> {
        match self {
            Self::Client(client) => client.update_tx_secret(),
            Self::Server(server) => server.update_tx_secret(),
        }
        .map_err(io::Error::other)
    }

    pub(super) fn next_receiving(&mut self) -> io::Result<(u64, ConnectionTrafficSecrets)> {
        match self {
            Self::Client(client) => client.update_rx_secret(),
            Self::Server(server) => server.update_rx_secret(),
        }
        .map_err(io::Error::other)
    }
}
