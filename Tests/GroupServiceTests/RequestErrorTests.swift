// A coordinator's errors keep their Kafka error codes on the way to a front end.
import Cluster
import ConsumerGroups
import GroupService
import SuiteTraits
import Testing

@Suite(.shared) struct RequestErrorTests {
    @Test func aRefusalKeepsItsNumber() {
        for error in [
            GroupError.unknownMember(group: "g", member: "m"), .offsetMetadataTooLarge(bytes: 9, bytesMax: 1),
            .invalidPattern("("),
        ] {
            guard case .invalid(let kind, let text) = RequestError(error) else {
                Issue.record("\(error) is no refusal")
                continue
            }
            #expect(kind.groupErrorCode == error.code)
            #expect(text == "\(error)")
        }
        #expect(RequestError.Invalid.corruptBatch.groupErrorCode == nil)
    }

    @Test func damageIsTheStoragesTrouble() {
        #expect(RequestError(.corruptRecord("a")) == .storage("\(GroupError.corruptRecord("a"))"))
    }
}
