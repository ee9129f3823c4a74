// The messages of `KeyValue` that are read and written without the generated code agree with it.
import Foundation
import FrontEndKit
import GRPCCore
import KeyValue
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import GRPCFrontEnd

@Suite(.shared) struct KeyMethodTests {
    private static let puts: [[UInt8]] = [
        [0x0A, 1, 7, 0x12, 2, 8, 9], [0x0A, 1, 7], [0x12, 1, 8, 0x0A, 1, 7], [0x0A, 0, 0x12, 0], [],
        [0x0A, 1, 7, 0x12, 1, 8, 0x12, 1, 9], [0x0A, 1, 7, 0x12, 1, 8, 0x1A, 4, 0x08, 5, 0x10, 6],
        [0x0A, 1, 7, 0x12, 0x80, 1] + [UInt8](repeating: 3, count: 128), [0x08, 1, 0x12, 1, 8],
        [0x0A, 1, 7, 0x12, 2, 8], [0x0A, 1, 7, 0x12, 1, 8, 0x80],
    ]

    @Test(arguments: puts) func aPutIsReadAsTheGeneratedCodeReadsIt(bytes: [UInt8]) throws {
        var plain: [[UInt8]]?
        let isPlain = KeyMethod.withPlainPut(bytes) { plain = [Array($0.key), Array($0.value)] }
        #expect(isPlain == (plain != nil))
        guard let expected = try? Strata_V1_PutRequest(serializedBytes: bytes) else {
            #expect(!isPlain)
            #expect(throws: RPCError.self) { try KeyMethod.put.request(bytes) }
            return
        }
        guard case .one(.write(.put(let key, let value), let session)) = try KeyMethod.put.request(bytes) else {
            Issue.record("it is no put")
            return
        }
        #expect(key == Array(expected.key) && value == Array(expected.value))
        #expect((session != nil) == expected.hasSession)
        if isPlain { #expect(plain == [key, value] && session == nil) }
    }

    @Test(arguments: [0, 1, 127, 128, 1 << 40, UInt64.max]) func numbersAreWrittenAsItWritesThem(number: UInt64) throws
    {
        let answers: [(KeyMethod, any Message)] = [
            (.put, Strata_V1_PutResponse.with { $0.revision = number }),
            (.delete, Strata_V1_DeleteResponse.with { $0.revision = number }),
            (.increment, Strata_V1_IncrementResponse.with { $0.value = Int64(bitPattern: number) }),
            (.openSession, Strata_V1_OpenSessionResponse.with { $0.client = number }),
        ]
        var used: [UInt8] = [1, 2, 3]
        for (method, expected) in answers {
            let response = try method.response(.number(number), in: &used)
            #expect(try response == Array(expected.serializedData()))
        }
    }
}
