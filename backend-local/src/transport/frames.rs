//! Messages on a stream, sent in frames.
//!
//! A frame is its length (u32, big-endian) and that many bytes, at most [`FRAME_MAX`]. The first frame that is
//! shorter ends the message. Memory is allocated for one frame at a time.

use bytes::{Bytes, BytesMut};
use futures_util::{SinkExt, StreamExt};
use std::future::poll_fn;
use std::io;
use tokio::io::{AsyncRead, AsyncWrite, ReadHalf, WriteHalf};
use tokio_util::codec::{FramedRead, FramedWrite, LengthDelimitedCodec};

pub const FRAME_MAX: usize = 256 << 10;
/// About how many bytes are buffered before they are written to the stream.
const WRITE_BYTES: usize = 64 << 10;

pub struct MessageReader<S>(FramedRead<ReadHalf<S>, LengthDelimitedCodec>);

/// Buffered, see [`MessageWriter::flush`].
pub struct MessageWriter<S>(FramedWrite<WriteHalf<S>, LengthDelimitedCodec>);

pub fn split<S: AsyncRead + AsyncWrite>(stream: S) -> (MessageReader<S>, MessageWriter<S>) {
    let codec = || LengthDelimitedCodec::builder().max_frame_length(FRAME_MAX).new_codec();
    let (from, to) = tokio::io::split(stream);
    let mut to = FramedWrite::new(to, codec());
    to.set_backpressure_boundary(WRITE_BYTES);
    (MessageReader(FramedRead::new(from, codec())), MessageWriter(to))
}

impl<S: AsyncRead> MessageReader<S> {
    /// The next message of at most `limit` bytes; `arriving` is called whenever bytes have come that do not end it. `None` when
    /// the other end closed between two messages.
    ///
    /// # Errors
    /// `InvalidData` for one that is too long, `UnexpectedEof` for one that is cut.
    pub async fn message(
        &mut self,
        limit: usize,
        mut arriving: impl FnMut(),
    ) -> io::Result<Option<Bytes>> {
        let mut message = BytesMut::new();
        let mut is_begun = false;
        loop {
            let Some(frame) = self.frame(&mut arriving).await.transpose()? else {
                return if is_begun { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(None) };
            };
            if message.len() + frame.len() > limit {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "a message too long"));
            }
            let is_last = frame.len() < FRAME_MAX;
            if is_last && !is_begun {
                return Ok(Some(frame.freeze()));
            }
            is_begun = true;
            message.extend_from_slice(&frame);
            if is_last {
                return Ok(Some(message.freeze()));
            }
            arriving();
        }
    }

    /// On a narrow link one frame takes longer than a connection may be silent.
    async fn frame(&mut self, arriving: &mut impl FnMut()) -> Option<io::Result<BytesMut>> {
        poll_fn(|context| {
            let buffered = self.0.read_buffer().len();
            let polled = self.0.poll_next_unpin(context);
            if polled.is_pending() && self.0.read_buffer().len() != buffered {
                arriving();
            }
            polled
        })
        .await
    }
}

impl<S: AsyncWrite> MessageWriter<S> {
    /// `alive` is called after each frame but the last.
    ///
    /// # Errors
    /// The stream has failed.
    pub async fn message(
        &mut self,
        body: impl Into<Bytes>,
        mut alive: impl FnMut(),
    ) -> io::Result<()> {
        let mut body = body.into();
        while body.len() >= FRAME_MAX {
            self.0.feed(body.split_to(FRAME_MAX)).await?;
            alive();
        }
        self.0.feed(body).await
    }

    /// # Errors
    /// The stream has failed.
    pub async fn flush(&mut self) -> io::Result<()> {
        SinkExt::<Bytes>::flush(&mut self.0).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;

    #[tokio::test]
    async fn messages_of_every_length_come_back() {
        let (near, far) = tokio::io::duplex(1 << 16);
        let ((_, mut writer), (mut reader, _)) = (split(near), split(far));
        for length in [0, 1, FRAME_MAX - 1, FRAME_MAX, FRAME_MAX + 1, 3 * FRAME_MAX] {
            let body = Bytes::from(vec![7; length]);
            let mut is_in_parts = false;
            let writing = async {
                writer.message(body.clone(), || ()).await.unwrap();
                writer.flush().await.unwrap();
            };
            let ((), read) =
                tokio::join!(writing, reader.message(4 * FRAME_MAX, || is_in_parts = true));
            assert_eq!(read.unwrap().unwrap(), body);
            assert_eq!(is_in_parts, length > 1 << 16, "{length}");
        }
        drop(writer);
    }

    #[tokio::test]
    async fn what_is_too_long_or_cut_is_an_error() {
        let read = async |bytes: &[u8], limit| {
            let (mut near, far) = tokio::io::duplex(1 << 16);
            near.write_all(bytes).await.unwrap();
            drop(near);
            split(far).0.message(limit, || ()).await.map_err(|error| error.kind())
        };
        assert_eq!(read(b"", 9).await, Ok(None));
        assert_eq!(read(b"\0\0\0\x01x", 9).await, Ok(Some(Bytes::from_static(b"x"))));
        assert_eq!(read(b"\0\0\0\x03xyz", 2).await, Err(io::ErrorKind::InvalidData));
        assert_eq!(read(b"\xff\xff\xff\xffxyz", 99).await, Err(io::ErrorKind::InvalidData));
        for cut in 1..=5 {
            let read = read(&b"\0\0\0\x02x"[..cut], 9).await;
            assert!(!matches!(read, Ok(Some(_))), "{cut}");
        }
    }
}
