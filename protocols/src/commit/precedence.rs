//! The order that conflicts and real time impose on transactions. A history is strictly serializable if that order has no
//! cycle (Papadimitriou, *The Serializability of Concurrent Database Updates*, JACM 1979).

/// The time from a call to its reply, as the caller saw it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Span {
    /// The time of the call.
    pub from_ns: u64,
    /// The time of the reply; `u64::MAX` if none came.
    pub until_ns: u64,
}

/// A directed graph. Its first nodes are transactions; one further node stands for the end of each, so that real time takes
/// three edges for each transaction instead of one for each pair.
#[derive(Debug)]
pub(super) struct Precedence {
    transactions: usize,
    edges: Vec<(usize, usize)>,
}

impl Precedence {
    /// Creates the graph in which a transaction precedes all that begin after its end.
    pub(super) fn of_real_time(spans: &[Span]) -> Self {
        let transactions = spans.len();
        let mut ends: Vec<(u64, usize)> = spans.iter().map(|span| span.until_ns).zip(0..).collect();
        ends.sort_unstable();
        let mut edges = Vec::new();
        for (end, &(_, txn)) in (transactions..).zip(&ends) {
            edges.push((txn, end));
            edges.extend((end > transactions).then(|| (end - 1, end)));
            let earlier = ends.partition_point(|&(until_ns, _)| until_ns < spans[txn].from_ns);
            edges.extend(earlier.checked_sub(1).map(|last| (transactions + last, txn)));
        }
        Self { transactions, edges }
    }

    pub(super) fn add(&mut self, earlier: usize, later: usize) {
        if earlier != later {
            self.edges.push((earlier, later));
        }
    }

    /// Returns a transaction in or after a cycle, if there is one (Kahn, *Topological Sorting of Large Networks*, 1962).
    pub(super) fn unordered(mut self) -> Option<usize> {
        self.edges.sort_unstable();
        let mut predecessors = vec![0_u32; 2 * self.transactions];
        self.edges.iter().for_each(|&(_, to)| predecessors[to] += 1);
        let mut free: Vec<usize> = (0..predecessors.len()).filter(|&node| predecessors[node] == 0).collect();
        while let Some(node) = free.pop() {
            let first = self.edges.partition_point(|&(from, _)| from < node);
            for &(_, to) in self.edges[first..].iter().take_while(|&&(from, _)| from == node) {
                predecessors[to] -= 1;
                free.extend((predecessors[to] == 0).then_some(to));
            }
        }
        predecessors.iter().position(|&left| left > 0)
    }
}
