//! `windlass serve`: the real command, its page in a real browser, its API and its messages.
