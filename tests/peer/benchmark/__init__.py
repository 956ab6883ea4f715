"""The loads of tests/peer/bench."""
