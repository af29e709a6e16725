from ..harness.marks import two_forms

is_long = two_forms()
