// The checkers and some workloads are shared with `skein verify`. Nearly all of the simulator's interface uses their types.
@_exported public import Verification
