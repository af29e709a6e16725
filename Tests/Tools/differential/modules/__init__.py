"""The comparison of FT.*, JSON.* and BF.* with a server that has the real modules."""
