"""The loads of tests/benchmarks/bench."""
