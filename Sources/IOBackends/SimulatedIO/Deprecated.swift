// Former names of this module's API, for programs that were written against them. Strata's own code must not use them.

// `DiskFault` was a type of this module. An alias would hide the real one, and warn programs that import both modules.
@_exported public import FaultyIO
