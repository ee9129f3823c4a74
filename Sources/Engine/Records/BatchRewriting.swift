// Makes a batch from another one: with other records, in another codec, or with the broker's time.

extension RecordCodec {
    /// The records of a batch in this codec, decompressed and not checked.
    func records(of batch: ArraySlice<UInt8>) throws(RecordsError) -> ArraySlice<UInt8> {
        let stored = batch.dropFirst(BatchField.headerBytes)
        guard self != .none else { return stored }
        return try stored.read { (raw) throws(RecordsError) in
            let chunks = try RecordChunks(self, raw)
            var all: [UInt8] = []
            while let chunk = try chunks.next() { all.append(contentsOf: chunk) }
            return all[...]
        }
    }

    /// A batch of these records, compressed if that makes them smaller.
    /// - Parameters:
    ///   - header: a batch whose header is copied.
    ///   - edit: changes the copy. The buffer is valid only during the call.
    func batch(
        of records: ArraySlice<UInt8>, header: ArraySlice<UInt8>, edit: (UnsafeMutableRawBufferPointer) -> Void
    ) -> [UInt8] {
        let head = header.prefix(BatchField.headerBytes)
        // Unsafe: both buffers are used only during their calls.
        let smaller = records.withUnsafeBytes { compressed($0, behind: BatchField.headerBytes) }
        let codec = smaller == nil ? RecordCodec.none : self
        var bytes = smaller ?? Array(head) + records
        bytes.replaceSubrange(..<BatchField.headerBytes, with: head)
        bytes.withUnsafeMutableBytes { raw in
            raw[BatchField.attributes + 1] = raw[BatchField.attributes + 1] & ~0x7 | UInt8(codec.rawValue)
            edit(raw)
            raw.sealBatch()
        }
        return bytes
    }
}

extension RecordBatchView {
    /// An admitted batch as a topic stores it.
    /// - Parameters:
    ///   - codec: nil keeps the producer's.
    ///   - appendTime: the time of all records; nil keeps the producer's times.
    package func rewritten(codec: RecordCodec?, appendTime: Int64?) throws(RecordsError) -> [UInt8] {
        guard let own = RecordCodec(rawValue: compression) else { throw unknownCodec }
        func setTime(_ raw: UnsafeMutableRawBufferPointer) {
            guard let appendTime else { return }
            raw[BatchField.attributes + 1] |= 0x8
            raw.putBigEndian(appendTime, at: BatchField.maxTimestamp)
        }
        if let codec, codec != own { return codec.batch(of: try own.records(of: bytes), header: bytes, edit: setTime) }
        var copy = Array(bytes)
        guard appendTime != nil else { return copy }
        // Unsafe: the buffer is used only during the call.
        copy.withUnsafeMutableBytes { raw in
            setTime(raw)
            raw.sealBatch()
        }
        return copy
    }
}

extension UnsafeMutableRawBufferPointer {
    /// Writes the length and the checksum of the batch that fills this buffer.
    func sealBatch() {
        putBigEndian(Int32(count - BatchField.lengthOverhead), at: BatchField.batchLength)
        putBigEndian(UnsafeRawBufferPointer(self).batchChecksum(), at: BatchField.checksum)
    }

    func removeProducer() {
        putBigEndian(Int64(-1), at: BatchField.producerID)
        putBigEndian(Int16(-1), at: BatchField.producerEpoch)
        putBigEndian(Int32(-1), at: BatchField.baseSequence)
    }
}
