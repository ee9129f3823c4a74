// A batch of file operations, for parallel lookups and for writes to many logs or hard state files. A backend may run
// them in any order and concurrently. The caller gets every outcome, even if some operations fail.

/// One operation of a batch and, after ``FileSystem/perform(_:)``, its outcome.
///
/// The operation's buffers must stay valid, and must not be used elsewhere, until the batch returns.
public struct FileOperation {
    /// The operations that a batch can contain.
    public enum Kind {
        /// Reads until the buffer is full or the file ends.
        case read(into: UnsafeMutableRawBufferPointer, at: UInt64)
        /// Writes the buffers one after another.
        case write([UnsafeRawBufferPointer], at: UInt64, durability: WriteDurability)
        /// Makes the writes durable that had completed before the batch began.
        case sync
    }

    /// The file to operate on.
    public let file: any File
    /// The operation and its arguments.
    public let kind: Kind
    /// Bytes moved, 0 for a sync; nil before the batch was performed.
    public var outcome: Result<Int, FileIOError>?

    /// Describes an operation without performing it.
    public init(_ file: any File, _ kind: Kind) {
        self.file = file
        self.kind = kind
    }

    /// Returns the number of bytes moved, or throws the operation's error. Traps if it was not performed yet.
    public func get() throws(FileIOError) -> Int {
        guard let outcome else { preconditionFailure("an operation has no outcome before its batch was performed") }
        return try outcome.get()
    }

    /// Performs the operation outside a batch, with the file's own calls.
    public mutating func performAlone() {
        do throws(FileIOError) {
            switch kind {
            case .read(let buffer, let position):
                outcome = .success(try file.read(into: buffer, at: position))
            case .write(let buffers, let position, let durability):
                try file.write(buffers, at: position, durability: durability)
                outcome = .success(buffers.reduce(0) { $0 + $1.count })
            case .sync:
                try file.sync()
                outcome = .success(0)
            }
        } catch {
            outcome = .failure(error)
        }
    }
}

extension FileSystem {
    /// By default, a batch is no cheaper than its single operations.
    public var batchesGain: Bool { false }

    /// Performs the operations one after another, which is correct for every backend.
    public func perform(_ operations: inout [FileOperation]) {
        for position in operations.indices { operations[position].performAlone() }
    }
}
