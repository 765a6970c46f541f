//! Finds out what became of a write that can be made twice, by making it again.
//!
//! A leader that is removed may take a write along, and the next leader answers the same write at once.

use coord_api::Result;

const ATTEMPTS_MAX: usize = 3;

/// Makes `write` again while its outcome is unknown.
///
/// # Errors
/// The first attempt's: a later one that certainly had no effect says nothing of that.
pub async fn until_known<F: Future<Output = Result<()>>>(write: impl Fn() -> F) -> Result<()> {
    let first = match write().await {
        Err(error) if error.is_unknown() => error,
        known => return known,
    };
    for _ in 1..ATTEMPTS_MAX {
        match write().await {
            Ok(()) => return Ok(()),
            Err(error) if error.is_unknown() => {}
            Err(_) => break,
        }
    }
    Err(first)
}

#[cfg(test)]
mod tests {
    use super::*;
    use coord_api::{Error, ErrorKind};
    use std::cell::RefCell;

    /// `o`: done, `u`: unknown, `n`: refused. Each of the `answers` has to be asked for.
    async fn check(answers: &str, want: char) {
        let left = RefCell::new(answers.chars());
        let write = || {
            std::future::ready(match left.borrow_mut().next().unwrap() {
                'o' => Ok(()),
                'u' => Err(Error::unknown(ErrorKind::Timeout)),
                _ => Err(Error::none(ErrorKind::Unavailable)),
            })
        };
        let got = match until_known(write).await {
            Ok(()) => 'o',
            Err(error) if error.is_unknown() => 'u',
            Err(_) => 'n',
        };
        assert_eq!((got, left.borrow_mut().next()), (want, None), "{answers}");
    }

    #[tokio::test]
    async fn only_a_write_that_is_done_ends_the_doubt() {
        for (answers, want) in [("o", 'o'), ("n", 'n'), ("uuo", 'o'), ("un", 'u'), ("uuu", 'u')] {
            check(answers, want).await;
        }
    }
}
