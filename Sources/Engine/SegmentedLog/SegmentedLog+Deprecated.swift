// Former names of this module's API, for programs that were written against them. Strata's own code must not use them.

extension FrameKind {
    /// The former name of ``syncMarker``.
    @available(*, deprecated, renamed: "syncMarker")
    public static var mark: FrameKind { .syncMarker }
}

extension SegmentedLog.Options {
    /// Above 0 if zeros are written ahead. The log chooses their number itself, so this reads as its maximum.
    @available(*, deprecated, message: "use fillsAhead")
    public var preallocateBytes: UInt64 {
        get { fillsAhead ? 60 << 10 : 0 }
        set { fillsAhead = newValue > 0 }
    }
}
