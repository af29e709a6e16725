"""Checks the README's promises with default settings: beside copied directories, frozen and partitioned nodes, growth and repair."""
