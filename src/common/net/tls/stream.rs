//! A connection with or without TLS.
//!
//! A connection in plain text costs nothing more than its socket.

use std::io;
use std::io::IoSlice;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;

/// Without a buffer, rustls would read at most 4 KiB at a time from the system.
const READ_BYTES: usize = 16 << 10;

/// The socket below TLS.
pub(super) type Buffered = BufReader<TcpStream>;

pub(super) fn buffered(stream: TcpStream) -> Buffered {
    BufReader::with_capacity(READ_BYTES, stream)
}

/// A connection.
#[derive(Debug)]
pub enum Stream {
    /// In plain text.
    Plain(TcpStream),
    Tls(Box<TlsStream<Buffered>>),
}

/// The socket of a connection.
pub fn socket(stream: &Stream) -> &TcpStream {
    match stream {
        Stream::Plain(stream) => stream,
        Stream::Tls(stream) => stream.get_ref().0.get_ref(),
    }
}

/// The common name in the certificate that the other side has shown, if it has exactly one.
pub fn common_name(stream: &Stream) -> Option<String> {
    let Stream::Tls(stream) = stream else { return None };
    let (_, certificate) =
        x509_parser::parse_x509_certificate(stream.get_ref().1.peer_certificates()?.first()?)
            .ok()?;
    let [name] = Vec::from_iter(certificate.subject().iter_common_name())[..] else { return None };
    name.as_str().ok().map(str::to_owned)
}

impl From<TcpStream> for Stream {
    fn from(stream: TcpStream) -> Stream {
        Stream::Plain(stream)
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_read(context, buffer),
            Stream::Tls(stream) => match ready!(read_records(stream, context, buffer)) {
                // A killed process sends no TLS `close_notify`. All frames are length-prefixed, so truncation is
                // detected anyway.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
                read => Poll::Ready(read),
            },
        }
    }
}

/// Reads all TLS records that have arrived. rustls returns one at a time, but reading more requests at once lets their
/// responses be batched into fewer writes.
fn read_records(
    stream: &mut TlsStream<Buffered>,
    context: &mut Context<'_>,
    buffer: &mut ReadBuf<'_>,
) -> Poll<io::Result<()>> {
    let begin = buffer.filled().len();
    loop {
        let before = buffer.filled().len();
        let read = Pin::new(&mut *stream).poll_read(context, buffer);
        if before > begin && !matches!(read, Poll::Ready(Ok(()))) {
            // Return the data read so far. Any error recurs on the next read.
            return Poll::Ready(Ok(()));
        }
        let has_more = buffer.remaining() > 0 && !stream.get_ref().0.buffer().is_empty();
        if read.is_pending() || buffer.filled().len() == before || !has_more {
            return read;
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_write(context, bytes),
            Stream::Tls(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_write_vectored(context, slices),
            Stream::Tls(stream) => Pin::new(stream).poll_write_vectored(context, slices),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_flush(context),
            Stream::Tls(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_shutdown(context),
            Stream::Tls(stream) => match Pin::new(&mut *stream).poll_shutdown(context) {
                // Skip the TLS `close_notify` if the peer is not reading.
                Poll::Pending => Pin::new(stream.get_mut().0).poll_shutdown(context),
                ended @ Poll::Ready(_) => ended,
            },
        }
    }
}
