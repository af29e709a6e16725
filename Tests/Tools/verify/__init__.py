"""`skein verify` on real servers."""
