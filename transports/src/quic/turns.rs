//! The order in which connections get to use the node's socket.

/// Returns the slots of connections in serving order, each with the kind of peer to serve there: a client, another
/// node, or any. Clients come first, because they only wait for their answers. Peers of one kind keep their `order`.
///
/// After a round in which the kernel was full, serving starts at the connection that was `left_out`, whatever its kind.
/// Otherwise those that fill the kernel would starve the others.
pub(super) fn turns(left_out: Option<usize>, order: &[usize]) -> impl Iterator<Item = (usize, Whom)> {
    let left_out = left_out.and_then(|left_out| order.iter().position(|&at| at == left_out));
    let (from, rounds) = left_out.map_or((0, &[Whom::Client, Whom::Other][..]), |at| (at, &[Whom::Any]));
    rounds.iter().flat_map(move |&whom| order[from..].iter().chain(&order[..from]).map(move |&at| (at, whom)))
}

/// The connections that are served in a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Whom {
    Client,
    Other,
    Any,
}

impl Whom {
    pub(super) fn is(self, client: bool) -> bool {
        self == Self::Any || (self == Self::Client) == client
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Odd slots are clients.
    fn served_in(order: &[usize], left_out: Option<usize>) -> Vec<usize> {
        turns(left_out, order).filter(|&(at, whom)| whom.is(at % 2 == 1)).map(|(at, _)| at).collect()
    }

    fn served(left_out: Option<usize>) -> Vec<usize> {
        served_in(&[0, 1, 2, 3, 4], left_out)
    }

    #[test]
    fn peers_are_served_in_their_order_whatever_their_slots() {
        assert_eq!(served_in(&[4, 0, 2, 3, 1], None), [3, 1, 4, 0, 2]);
        assert_eq!(served_in(&[4, 0, 2, 3, 1], Some(2)), [2, 3, 1, 4, 0]);
    }

    #[test]
    fn clients_come_first_unless_somebody_was_left_out() {
        assert_eq!(served(None), [1, 3, 0, 2, 4]);
        assert_eq!(served(Some(2)), [2, 3, 4, 0, 1]);
        assert_eq!(served(Some(0)), [0, 1, 2, 3, 4]);
    }

    /// Each connection fills the kernel's buffer whenever it is served.
    #[test]
    fn nobody_starves() {
        let (mut left_out, mut first) = (None, Vec::new());
        for _ in 0..10 {
            let order = served(left_out);
            first.push(order[0]);
            left_out = Some(order[1]);
        }
        assert_eq!(first, [1, 3, 4, 0, 1, 2, 3, 4, 0, 1]);
    }
}
