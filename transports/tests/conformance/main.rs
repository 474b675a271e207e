//! One suite, every transport. Each test is named for the property that it checks.
//!
//! A transport over sockets joins the suite with a line at the end of this file: its type, why this machine
//! has no ring if it needs one, and whether received payloads stay where the kernel put them.
//!
//! A stall of the process must not fail a test. So a test ends on an event, and a wait that something must end has a
//! deadline an hour away.

use quorumbench_transports::Mesh;
use quorumbench_transports::mem::Mem;
use quorumbench_transports::quic::Quic;
use quorumbench_transports::tls::Tls;
use quorumbench_transports::tokio_tcp::TokioTcp;
use quorumbench_transports::uring::Uring;

mod accounting;
mod control;
mod delivery;
mod files;
mod harness;
mod hostile;
mod order;
mod pressure;
mod quic_lives;
mod quic_only;
mod quic_paths;
mod raw;
mod raw_quic;
mod reconnect;
#[path = "../support/relay.rs"]
mod relay;
mod shaped;
mod sharing;
mod stream;
mod tls;
mod uring_6_1;
mod waiting;

use harness::{InMemory, OverSockets, bounded};
use shaped::Shaped;
use uring_6_1::Uring61;

/// Runs each test in a thread of its own, on which its nodes are made, and fails it if it hangs. Skips it if
/// the machine lacks the subject.
macro_rules! tests {
    ($subject:ty: $($(#[$long:meta])? $topic:ident::$test:ident,)*) => {
        $(#[test] $(#[$long])? fn $test() { crate::bounded(no_ring(), crate::$topic::$test::<$subject>); })*
    };
}

/// Properties of every transport.
macro_rules! every_transport {
    ($subject:ty) => {
        tests! { $subject:
            delivery::frames_arrive_once_and_in_order,
            delivery::each_node_may_have_a_thread_of_its_own,
            delivery::heads_arrive_as_they_were_sent,
            #[ignore = "long"]
            delivery::payloads_of_any_length_arrive,
            delivery::frames_may_straddle_chunks,
            delivery::a_broadcast_shares_one_payload,
            waiting::without_frames_it_waits_for_the_deadline,
            waiting::a_frame_ends_the_wait,
            waiting::a_short_deadline_after_a_long_one_is_kept,
            waiting::a_ping_pong_does_not_wait_for_deadlines,
            accounting::sent_and_received_counts_match,
            files::written_bytes_are_in_the_file,
            files::an_aligned_block_is_written_directly,
            #[ignore = "long"]
            files::thousands_of_writes_are_each_over_once,
            files::a_write_that_is_over_ends_the_wait,
            files::finished_writes_wait_to_be_taken,
            #[ignore = "long"]
            files::frames_go_on_while_a_slow_write_is_under_way,
            files::an_error_is_told_of_its_write_and_no_other,
            files::a_node_may_leave_with_writes_under_way,
        }
    };
}

/// Properties of transports that have sent everything by the next wait: all but emulated links.
macro_rules! at_once {
    ($subject:ty) => {
        tests! { $subject:
            pressure::a_receiver_that_does_not_read_holds_up_nobody,
            pressure::a_peer_that_never_stops_does_not_drown_the_others,
            waiting::a_deadline_in_the_past_only_looks,
            accounting::frames_to_nobody_are_dropped_and_counted,
        }
    };
}

/// Properties that do not hold where the kernel gives up a whole buffer for the smallest receive.
macro_rules! in_place {
    ($subject:ty $(, $transport:ty)?) => {
        tests! { $subject: delivery::payloads_are_not_copied, accounting::bytes_are_those_of_frames, }
        $(tests! { $transport: accounting::small_payloads_are_copied_and_counted, })?
    };
}

/// Properties of transports that can share a thread with others.
macro_rules! shares_a_thread {
    ($subject:ty $(, $transport:ty)?) => {
        tests! { $subject:
            sharing::a_shared_thread_wakes_for_each_of_its_nodes,
            sharing::a_shared_thread_without_input_sleeps_until_its_deadline,
        }
    };
}

/// Properties of transports over sockets, which have connections to lose, a port for strangers to knock at, and chunks
/// to receive into. None of that exists in `mem`.
macro_rules! over_sockets {
    (
        $name:ident, $transport:ty, no_ring: $no_ring:expr,
        raw: $raw:ty, copies: $copies:expr, least_chunk: $least_chunk:expr $(, $group:ident)*
    ) => {
        mod $name {
            fn no_ring() -> Option<String> {
                $no_ring
            }
            type UnderTest = crate::OverSockets<$transport>;
            impl crate::harness::Socketed for $transport {
                type Raw = $raw;
                const COPIES: u64 = $copies;
                const MIN_CHUNK_BYTES: usize = $least_chunk;
                fn join(mesh: crate::Mesh) -> std::io::Result<Self> {
                    // The type's own method, which goes before this trait's.
                    <$transport>::join(mesh)
                }
                fn chunks_out(&mut self) -> usize {
                    <$transport>::chunks_out(self)
                }
            }
            every_transport! { UnderTest }
            at_once! { UnderTest }
            tests! { UnderTest: control::a_control_frame_overtakes_a_backlog_in_both_directions, }
            $($group! { UnderTest, $transport })*
            tests! { $transport:
                #[ignore = "long"]
                stream::it_arrives_intact_and_in_order,
                stream::it_arrives_through_chunks_shorter_than_its_frames,
                #[ignore = "long"]
                stream::it_arrives_by_spinning_and_by_zero_copy,
                accounting::a_hello_is_nobody_s_frame,
                accounting::every_chunk_comes_home,
                accounting::a_pool_too_small_for_the_longest_frame_is_an_error,
                pressure::an_empty_pool_stops_reading,
                pressure::a_chunk_that_comes_home_ends_the_wait,
                reconnect::a_listener_that_comes_back_is_dialled_again,
                reconnect::a_dialler_that_comes_back_is_accepted_again,
                reconnect::a_connection_that_closes_and_opens_again_is_reported,
                reconnect::a_newer_connection_replaces_the_older,
                reconnect::frames_queued_for_a_lost_connection_are_counted,
                reconnect::a_node_that_leaves_closes_its_connections,
                #[ignore = "long"]
                reconnect::a_node_may_leave_in_the_middle_of_a_write,
                order::clients_are_written_to_before_replicas,
                hostile::random_bytes_are_no_hello,
                hostile::a_hello_must_be_of_this_run_and_version,
                hostile::nobody_may_take_an_id_that_is_not_theirs,
                #[ignore = "long"]
                hostile::half_a_hello_and_then_silence_is_no_hello,
                #[ignore = "long"]
                hostile::a_stall_does_not_make_a_peer_a_stranger,
                #[ignore = "long"]
                hostile::many_silent_connections_do_not_keep_peers_out,
                hostile::a_length_beyond_the_limit_is_malformed,
                hostile::a_second_hello_is_malformed,
                hostile::a_frame_in_another_s_name_is_malformed,
                #[ignore = "long"]
                hostile::random_frames_disturb_nobody,
            }
        }
    };
    // The default is TCP.
    ($name:ident, $transport:ty, no_ring: $no_ring:expr $(, $group:ident)*) => {
        over_sockets! {
            $name, $transport, no_ring: $no_ring,
            raw: crate::raw::RawTcp, copies: 0, least_chunk: 1, over_tcp $(, $group)*
        }
    };
}

/// Properties of TCP: its congestion control, its options, and the handling of connections that the kernel has made.
/// (`quic` has tests of its own for that.)
macro_rules! over_tcp {
    ($subject:ty, $transport:ty) => {
        tests! { $transport:
            accounting::an_unknown_congestion_control_is_an_error,
            reconnect::every_accepted_connection_is_tuned,
            #[ignore = "long"]
            reconnect::a_silent_peer_is_dialled_less_and_less_often,
            hostile::a_dialled_node_must_answer_in_its_own_name,
        }
    };
}

/// Properties of QUIC.
macro_rules! over_quic {
    ($subject:ty, $transport:ty) => {
        tests! { $transport:
            quic_only::a_peer_without_a_certificate_is_a_stranger,
            quic_only::a_peer_of_another_version_is_a_stranger,
            quic_only::a_certificate_is_good_for_one_name,
            quic_only::a_dialled_stranger_is_one_too,
            quic_only::a_peer_that_comes_back_with_new_keys_is_known_again,
            quic_only::silence_is_the_end_of_a_connection,
            #[ignore = "long"]
            quic_only::a_quiet_connection_is_kept_alive,
            quic_only::garbage_disturbs_nobody,
            quic_only::a_full_window_holds_up_its_sender_alone,
            quic_only::payloads_are_slices_of_what_was_received,
            quic_only::a_long_broadcast_of_small_frames_is_staged_once,
            #[ignore = "long"]
            quic_only::every_cipher_and_congestion_control_carries_frames,
            quic_only::a_node_without_credentials_is_an_error,
            quic_lives::a_crashed_peer_is_dialled_again_at_once,
            quic_lives::a_reset_of_another_s_making_is_not_believed,
            quic_lives::resets_are_few_and_die_out,
            #[ignore = "long"]
            quic_paths::frames_arrive_despite_loss_and_delay,
            quic_paths::a_peer_whose_address_changes_stays_connected,
            quic_paths::a_wildcard_listener_answers_from_the_address_that_was_dialled,
            #[ignore = "long"]
            quic_paths::a_cut_path_is_a_lost_connection,
            quic_paths::a_peer_that_comes_back_with_foreign_keys_is_refused,
            quic_paths::a_loss_delays_only_its_stream,
            quic_paths::a_lost_datagram_holds_up_nothing_and_does_not_come,
            quic_paths::each_group_keeps_its_order,
            quic_paths::a_frame_too_long_for_a_datagram_arrives,
            quic_paths::frames_of_a_busy_node_share_datagrams,
            quic_paths::datagrams_grow_to_what_a_narrower_path_carries,
            quic_paths::a_node_that_may_wait_holds_back_no_frame,
            quic_paths::the_bytes_of_datagrams_are_counted,
            quic_paths::datagrams_beyond_what_a_link_holds_are_dropped_and_counted,
        }
    };
}

mod mem {
    fn no_ring() -> Option<String> {
        None
    }
    type UnderTest = crate::InMemory;
    every_transport! { UnderTest }
    at_once! { UnderTest }
    in_place! { UnderTest }
    shares_a_thread! { UnderTest }
}

over_sockets! { tokio_tcp, crate::TokioTcp, no_ring: None, in_place }
over_sockets! {
    quic, crate::Quic, no_ring: None,
    raw: crate::raw_quic::RawQuic, copies: 1, least_chunk: 256 << 10, over_quic, shares_a_thread
}
over_sockets! { uring, crate::Uring, no_ring: crate::uring_6_1::no_ring(), in_place, shares_a_thread }
over_sockets! { uring_as_on_linux_6_1, crate::Uring61, no_ring: crate::uring_6_1::no_ring() }

/// TLS wraps a transport over TCP, whose own tests cover hellos and receive chunks.
macro_rules! with_tls {
    ($name:ident, $transport:ty, no_ring: $no_ring:expr $(, $group:ident)*) => {
        mod $name {
            fn no_ring() -> Option<String> {
                $no_ring
            }
            type UnderTest = crate::OverSockets<crate::Tls<$transport>>;
            every_transport! { UnderTest }
            at_once! { UnderTest }
            tests! { UnderTest: control::a_control_frame_overtakes_a_backlog_in_both_directions, }
            $($group! { UnderTest })*
            tests! { crate::Tls<$transport>:
                reconnect::a_listener_that_comes_back_is_dialled_again,
                reconnect::a_dialler_that_comes_back_is_accepted_again,
                reconnect::a_connection_that_closes_and_opens_again_is_reported,
                tls::a_dialler_needs_its_own_certificate_of_this_run,
                tls::frames_in_the_clear_and_random_records_reach_nobody,
                tls::a_full_link_drops_frames_and_keeps_the_session,
            }
        }
    };
}

with_tls! { tls_over_tokio_tcp, crate::TokioTcp, no_ring: None }
with_tls! { tls_over_uring, crate::Uring, no_ring: crate::uring_6_1::no_ring(), shares_a_thread }

/// Emulated links wrap any transport and are one themselves; their nodes must be polled to release frames.
macro_rules! shaped {
    ($name:ident, $subject:ty, no_ring: $no_ring:expr) => {
        mod $name {
            fn no_ring() -> Option<String> {
                $no_ring
            }
            type UnderTest = crate::Shaped<$subject>;
            every_transport! { UnderTest }
            #[test]
            fn nothing_is_early() {
                crate::bounded(no_ring(), crate::shaped::nothing_is_early::<$subject>);
            }
        }
    };
}

shaped! { shaped_mem, crate::InMemory, no_ring: None }
shaped! { shaped_quic, crate::OverSockets<crate::Quic>, no_ring: None }
shaped! { shaped_uring, crate::OverSockets<crate::Uring>, no_ring: crate::uring_6_1::no_ring() }
