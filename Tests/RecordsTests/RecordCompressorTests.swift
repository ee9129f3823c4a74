// With every codec, a batch either shrinks or stays uncompressed, and its records read back unchanged.
import Records
import SuiteTraits
import Testing

@Suite(.shared) struct RecordCompressorTests {
    private enum Content: CaseIterable {
        case text, runs, noise

        func value(_ number: Int, _ random: inout SystemRandomNumberGenerator) -> [UInt8] {
            switch self {
            case .text: Array("record number \(number), and words that come again".utf8)
            case .runs: Array(repeating: 7, count: number)
            case .noise: (0..<40).map { _ in UInt8.random(in: 0...255, using: &random) }
            }
        }
    }

    @Test(arguments: RecordCodec.allCases, Content.allCases)
    private func recordsComeBack(codec: RecordCodec, content: Content) throws {
        var random = SystemRandomNumberGenerator()
        var batch = RecordBatch()
        let values = (0..<2000).map { content.value($0, &random) }
        for (number, value) in values.enumerated() { batch.append(key: nil, value: value, timestamp: Int64(number)) }
        let producer = RecordBatch.Producer(id: 5, epoch: 1, baseSequence: 9)
        let bytes = batch.encoded(producer: producer, codec: codec)
        let view = try RecordBatchView(validating: bytes)
        try view.checkRecords()
        #expect(try view.records().compactMap { $0.value.map { Array($0) } } == values)
        #expect(view.producer == producer)
        #expect(bytes.count <= batch.byteCount)
        if codec != .none, content != .noise { #expect(view.compression == codec.rawValue) }
    }

    @Test func whatGetsNoSmallerStaysAsItIs() throws {
        var batch = RecordBatch()
        batch.append(key: nil, value: [1], timestamp: 0)
        for codec in RecordCodec.allCases {
            #expect(try RecordBatchView(validating: batch.encoded(producer: .init(), codec: codec)).compression == 0)
        }
    }
}
