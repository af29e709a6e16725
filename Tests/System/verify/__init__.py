"""`skein verify` on real servers: it passes on Skein under faults, finds what Redis with Sentinel loses, and leaves nothing behind."""
