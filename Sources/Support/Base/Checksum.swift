// The checksum of Strata's own formats, for bytes in arrays.
import CEngine

extension ArraySlice<UInt8> {
    /// The CRC-32C of these bytes. To continue a checksum, pass that of the bytes before them as `earlier`.
    package func checksum(after earlier: UInt32 = 0) -> UInt32 {
        // Unsafe: the buffer is used only during the call.
        withUnsafeBytes { strata_crc32c(earlier, $0.baseAddress, $0.count) }
    }
}
