//! Calls of gRPC without I/O: `h2` reads and writes a session's buffers, and is polled without a runtime.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::mem;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use h2::client::{Builder, Connection, ResponseFuture, SendRequest};
use h2::{Ping, PingPong, Reason, SendStream};
use http::header::{CONTENT_TYPE, TE};
use http::{HeaderName, HeaderValue, Method, Request, Uri};
use parking_lot::Mutex;
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::adapter::SessionBuffers;
use crate::adapter::secret::redacted_text;

/// The message that a call returned, or the server's error.
pub(super) type GrpcAnswer = Result<Bytes, GrpcStatus>;

#[derive(Debug)]
pub(super) struct GrpcStatus {
    pub(super) code: u32,
    pub(super) message: String,
}

/// The client's side of a connection. Each call has a tag `T`, which comes back with its answer.
pub(super) struct GrpcClient<T> {
    pipe: BufferPipe,
    connection: Connection<BufferPipe, Bytes>,
    sender: SendRequest<Bytes>,
    pings: PingPong,
    /// Calls that wait for a stream, of which servers may allow only a few.
    queued: VecDeque<(T, Request<()>, Bytes, Replies)>,
    slots: Vec<CallSlot<T>>,
    free: Vec<usize>,
    /// Slots whose calls have news.
    woken: Arc<Mutex<Vec<usize>>>,
    chunk: BytesMut,
}

struct CallSlot<T> {
    waker: Waker,
    call: Option<(T, AnswerFuture)>,
    /// The messages of a stream that have come since it was last polled.
    messages: Messages,
}

/// The number of messages that a call returns.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Replies {
    One,
    /// Any number, each of them an answer, until an error ends the call.
    Stream,
}

type Messages = Rc<RefCell<Vec<Bytes>>>;
type AnswerFuture = Pin<Box<dyn Future<Output = Result<GrpcAnswer, h2::Error>>>>;

impl<T: Copy> GrpcClient<T> {
    pub(super) fn new() -> Self {
        let pipe = BufferPipe::default();
        let mut builder = Builder::new();
        builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES).enable_push(false);
        let handshake = pin!(builder.handshake(pipe.clone())).poll(&mut Context::from_waker(Waker::noop()));
        let Poll::Ready(Ok((sender, mut connection))) = handshake else {
            unreachable!("a client only writes its preface")
        };
        let pings = connection.ping_pong().expect("this is the first call");
        let (queued, woken) = Default::default();
        Self {
            pipe,
            connection,
            sender,
            pings,
            queued,
            slots: Vec::new(),
            free: Vec::new(),
            woken,
            chunk: BytesMut::new(),
        }
    }

    pub(super) fn call(
        &mut self,
        tag: T,
        (method, replies): (&Uri, Replies),
        metadata: impl Iterator<Item = (HeaderName, HeaderValue)>,
        message: &impl Message,
    ) {
        let mut request = Request::new(());
        (*request.method_mut(), *request.uri_mut()) = (Method::POST, method.clone());
        let usual = [(CONTENT_TYPE, "application/grpc"), (TE, "trailers")];
        request.headers_mut().extend(usual.map(|(name, value)| (name, HeaderValue::from_static(value))));
        request.headers_mut().extend(metadata);
        self.chunk.reserve(PREFIX_BYTES + message.encoded_len());
        self.chunk.put_u8(0);
        self.chunk.put_u32(message.encoded_len() as u32);
        message.encode(&mut self.chunk).expect("the chunk grows");
        self.queued.push_back((tag, request, self.chunk.split().freeze(), replies));
    }

    /// Sends a ping of HTTP/2 with the next exchange. A server responds to it however long its calls take.
    pub(super) fn ping(&mut self) {
        // Both fail only on a closed connection, which the exchange reports, or while an earlier ping is still under way.
        let _ = self.pings.poll_pong(&mut Context::from_waker(Waker::noop()));
        let _ = self.pings.send_ping(Ping::opaque());
    }

    /// Returns the most calls that the server takes at once.
    pub(super) fn max_streams(&self) -> usize {
        self.connection.max_concurrent_send_streams()
    }

    /// Consumes the input, appends the output, and appends the answers so far, even if the connection then fails.
    pub(super) fn exchange(
        &mut self,
        buffers: &mut SessionBuffers,
        answers: &mut Vec<(T, GrpcAnswer)>,
    ) -> io::Result<()> {
        self.pipe.swap(buffers);
        let driven = self.drive(answers);
        self.pipe.swap(buffers);
        driven
    }

    fn drive(&mut self, answers: &mut Vec<(T, GrpcAnswer)>) -> io::Result<()> {
        let mut woken = Vec::new();
        loop {
            self.begin_calls().map_err(|error| broken(&error))?;
            let ended = Pin::new(&mut self.connection).poll(&mut Context::from_waker(Waker::noop()));
            mem::swap(&mut woken, &mut *self.woken.lock());
            let answered = answers.len();
            woken.drain(..).for_each(|index| self.poll_call(index, answers));
            match ended {
                Poll::Ready(ended) => return Err(ended.map_or_else(|error| broken(&error), |()| shut_down())),
                // An answer frees a stream for a call that waits.
                Poll::Pending if answers.len() == answered || self.queued.is_empty() => return Ok(()),
                Poll::Pending => {}
            }
        }
    }

    fn begin_calls(&mut self) -> Result<(), h2::Error> {
        while self.sender.poll_ready(&mut Context::from_waker(Waker::noop()))?.is_ready()
            && let Some((tag, request, message, replies)) = self.queued.pop_front()
        {
            let (response, mut body) = self.sender.send_request(request, false)?;
            body.send_data(message, replies == Replies::One)?;
            let index = self.free.pop().unwrap_or(self.slots.len());
            if index == self.slots.len() {
                let waker = Arc::new(SlotWaker { index, woken: self.woken.clone() }).into();
                self.slots.push(CallSlot { waker, call: None, messages: Rc::default() });
            }
            let stream = (replies == Replies::Stream).then(|| (body, self.slots[index].messages.clone()));
            self.slots[index].call = Some((tag, Box::pin(answer(response, stream))));
            self.slots[index].waker.wake_by_ref();
        }
        Ok(())
    }

    fn poll_call(&mut self, index: usize, answers: &mut Vec<(T, GrpcAnswer)>) {
        let CallSlot { waker, call, messages } = &mut self.slots[index];
        let Some((tag, future)) = call else { return };
        let polled = future.as_mut().poll(&mut Context::from_waker(waker));
        answers.extend(messages.borrow_mut().drain(..).map(|message| (*tag, Ok(message))));
        let Poll::Ready(answer) = polled else { return };
        let answer = answer.unwrap_or_else(|error| Err(GrpcStatus { code: UNAVAILABLE, message: error.to_string() }));
        answers.extend(call.take().map(|(tag, _)| (tag, answer)));
        self.free.push(index);
    }
}

fn broken(error: &h2::Error) -> io::Error {
    if error.reason() == Some(Reason::NO_ERROR) {
        return shut_down();
    }
    io::Error::new(io::ErrorKind::InvalidData, format!("HTTP/2: {error}"))
}

/// Returns the error for a server that has ended the connection in good order.
fn shut_down() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "it shut down")
}

/// Returns the end of a call. A `stream` keeps its sending side open, since a proxy takes its end for that of the call.
async fn answer(
    response: ResponseFuture,
    stream: Option<(SendStream<Bytes>, Messages)>,
) -> Result<GrpcAnswer, h2::Error> {
    let (head, mut body) = response.await?.into_parts();
    let mut message = BytesMut::new();
    let max_bytes = if stream.is_some() { MAX_STREAMED_BYTES } else { WINDOW_BYTES as usize };
    while let Some(data) = body.data().await.transpose()? {
        if message.len() + data.len() > max_bytes {
            return Err(Reason::ENHANCE_YOUR_CALM.into());
        }
        body.flow_control().release_capacity(data.len())?;
        message.extend_from_slice(&data);
        if let Some((_, messages)) = &stream {
            messages.borrow_mut().extend(std::iter::from_fn(|| split_message(&mut message)));
        }
    }
    // An error may come without a body, and then has its status in the head.
    let trailers = body.trailers().await?.unwrap_or(head.headers);
    let text = |name| trailers.get(name).and_then(|value| value.to_str().ok());
    Ok(match text("grpc-status").and_then(|code| code.parse().ok()) {
        Some(0) if message.len() >= PREFIX_BYTES => Ok(message.split_off(PREFIX_BYTES).freeze()),
        Some(code @ 1..) => Err(GrpcStatus { code, message: redacted_text(text("grpc-message").unwrap_or_default()) }),
        Some(_) if stream.is_some() => Err(GrpcStatus { code: UNAVAILABLE, message: "the stream has ended".into() }),
        _ => {
            // A proxy answers so while its server is away ("HTTP to gRPC Status Code Mapping").
            let code = if matches!(head.status.as_u16(), 429 | 502..=504) { UNAVAILABLE } else { UNIMPLEMENTED };
            Err(GrpcStatus { code, message: format!("it responds with HTTP {} instead of gRPC", head.status) })
        }
    })
}

/// Takes the first message of a stream, if it is whole.
fn split_message(bytes: &mut BytesMut) -> Option<Bytes> {
    let [_, len @ ..] = *bytes.first_chunk::<PREFIX_BYTES>()?;
    let end = PREFIX_BYTES + u32::from_be_bytes(len) as usize;
    (bytes.len() >= end).then(|| bytes.split_to(end).split_off(PREFIX_BYTES).freeze())
}

struct SlotWaker {
    index: usize,
    woken: Arc<Mutex<Vec<usize>>>,
}

impl Wake for SlotWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.woken.lock().push(self.index);
    }
}

/// The socket of `h2`, which holds the session's input and output during an exchange.
#[derive(Clone, Default)]
struct BufferPipe(Rc<RefCell<SessionBuffers>>);

impl BufferPipe {
    /// Trades the buffers. Output that the pipe has got between two exchanges is kept.
    fn swap(&self, buffers: &mut SessionBuffers) {
        let own = &mut *self.0.borrow_mut();
        mem::swap(&mut own.input, &mut buffers.input);
        buffers.output.extend_from_slice(&own.output);
        own.output.clear();
    }
}

impl AsyncRead for BufferPipe {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let input = &mut self.0.borrow_mut().input;
        let bytes = input.len().min(to.remaining());
        to.put_slice(&input[..bytes]);
        input.advance(bytes);
        if bytes > 0 { Poll::Ready(Ok(())) } else { Poll::Pending }
    }
}

impl AsyncWrite for BufferPipe {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.0.borrow_mut().output.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

pub(super) const UNIMPLEMENTED: u32 = 12;
const UNAVAILABLE: u32 = 14;
/// Bytes before a message: whether it is compressed, and its length.
const PREFIX_BYTES: usize = 5;
/// Most bytes of answers under way, and of one answer.
const WINDOW_BYTES: u32 = 64 << 20;
/// Most bytes of one message of a stream, as in etcd's client. A proxy may send a watch's backlog whole.
const MAX_STREAMED_BYTES: usize = i32::MAX as usize;
