// Reads one file of a `wal` folder up to its first bad frame. That frame is corruption if a later frame or the next
// file says that it was durable, and a torn write otherwise. The scan must never deliver an incomplete record.

/// The result of reading one `wal` file.
struct WALScan {
    /// Receives a record's index and its write batch.
    typealias Body = (_ index: UInt64, _ batch: WriteBatch) throws(StorageError) -> Void

    /// Nil if the creation of the file was interrupted.
    private(set) var preamble: WALPreamble?
    /// The position after the last complete record or sync marker.
    private(set) var end = 0
    private(set) var records: UInt64 = 0
    private(set) var frames: UInt64 = 0
    /// The greatest position that a frame calls durable.
    private(set) var syncedOffset: UInt64 = 0
    private let number: UInt64
    private let path: String

    /// Passes each record of the file to `body`, in order.
    /// - Parameter next: the preamble of the following file, which says where this one ends.
    /// - Throws: ``StorageError/corruption(path:position:detail:)``, after the records before the damage.
    init(
        _ bytes: [UInt8], number: UInt64, path: String, next: WALPreamble? = nil, _ body: Body
    ) throws(StorageError) {
        self.number = number
        self.path = path
        let durableEnd = next.flatMap { $0.isPreviousSynced ? Int($0.previousEnd) : nil }
        if let durableEnd, durableEnd > bytes.count {
            throw corruption(at: bytes.count, "the file is shorter than the \(durableEnd) bytes that it had")
        }
        try bytes.withRawBytes { (whole) throws(StorageError) in
            let file = UnsafeRawBufferPointer(rebasing: whole.prefix(next.map { Int($0.previousEnd) } ?? whole.count))
            let stop = try walk(file, body)
            guard let durableEnd else { return try requireTorn(file, at: stop) }
            guard end == durableEnd else {
                throw corruption(at: stop, "a bad frame in a file that was durable up to byte \(durableEnd)")
            }
        }
    }

    /// Returns the position of the first bad frame, or the file's size.
    private mutating func walk(_ file: UnsafeRawBufferPointer, _ body: Body) throws(StorageError) -> Int {
        var position = 0
        // The part of a record that earlier frames held.
        var partial: [UInt8]?
        while true {
            position = WALFrame.start(from: position)
            guard let frame = WALFrame(file, at: position, number: number) else { return min(position, file.count) }
            let continues = frame.kind == .middle || frame.kind == .last
            guard (frame.kind == .preamble) == (position == 0), continues == (partial != nil) else {
                throw corruption(at: position, "a frame of kind \(frame.kind.rawValue) is out of place")
            }
            syncedOffset = max(syncedOffset, frame.syncedOffset)
            frames += 1
            let payload = UnsafeRawBufferPointer(rebasing: file[frame.payload])
            switch frame.kind {
            case .preamble: preamble = try WALPreamble(payload, number: number, path: path)
            case .syncMarker: break
            case .first: partial = [UInt8](payload)
            case .middle: partial?.append(contentsOf: payload)
            case .full, .last:
                try deliver((partial ?? []) + payload, at: position, body)
                partial = nil
            }
            position = frame.end
            if partial == nil { end = position }
        }
    }

    private mutating func deliver(_ record: [UInt8], at position: Int, _ body: Body) throws(StorageError) {
        let index = record.withUnsafeBytes {
            var reader = BufferReader($0)
            return reader.read(UInt64.self)
        }
        guard let index, let preamble, index == preamble.firstIndex + records else {
            throw corruption(at: position, "a record's index does not follow the one before")
        }
        records += 1
        try body(index, try WriteBatch(validating: Array(record[8...])))
    }

    /// Throws if any valid frame says that the bad frame at `bad` was durable.
    private mutating func requireTorn(_ file: UnsafeRawBufferPointer, at bad: Int) throws(StorageError) {
        for position in stride(from: bad / 8 * 8, through: file.count - WALFrame.headerBytes, by: 8) {
            guard let frame = WALFrame(file, at: position, number: number) else { continue }
            syncedOffset = max(syncedOffset, frame.syncedOffset)
        }
        guard syncedOffset <= UInt64(bad) else {
            throw corruption(at: bad, "a bad frame in a file that was durable up to byte \(syncedOffset)")
        }
    }

    private func corruption(at position: Int, _ detail: String) -> StorageError {
        .corruption(path: path, position: UInt64(position), detail: detail)
    }
}
