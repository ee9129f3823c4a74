// HashKV: a hash of the records that this member has at one revision. It leaves the older history out, so members agree
// however far each has freed it.
import Base
import Cluster
import FrontEndKit
import GRPCCore
import KeyValue

/// The steps of one HashKV.
struct KeysHash {
    let steps: CallSteps
    let node: any EtcdNodeSource
    let pageBytesMax: Int

    /// - Parameter revision: 0 for the member's newest.
    func start(at revision: UInt64) {
        do throws(AccessRefusal) {
            try ServiceAdmission().admit(.hashState, from: steps.caller, rates: .paid)
        } catch {
            return steps.fail(EtcdError.status(of: error))
        }
        steps.perform(.only(.range(RangeQuery(.key([0]), content: .count))), .stale) { answer in
            add(from: [], at: revision == 0 ? answer.revision : revision, to: fnv1a([]), newest: answer.revision)
        }
    }

    private func add(from key: [UInt8], at revision: UInt64, to earlier: UInt64, newest: UInt64) {
        var query = RangeQuery(.span(from: key, to: nil), limit: EtcdLimits.hashPageRecords)
        (query.revision, query.pageBytesMax) = (revision, pageBytesMax)
        steps.perform(.only(.range(query)), .stale) { answer in
            let page = answer.page(ofStep: 0)
            var records = ProtobufWriter(capacity: StepResult.range(page).responseBytes)
            for record in page.records { records.write(1, record: record) }
            let hash = fnv1a(records.bytes, seed: earlier)
            if let next = page.next { return add(from: next, at: revision, to: hash, newest: newest) }
            let oldestRevision = node.etcdState().oldestRevision
            steps.answer(revision: newest) {
                $0.write(2, number: (hash ^ (hash >> 32)) & 0xFFFF_FFFF)
                $0.write(3, integer: oldestRevision > 1 ? Int64(clamping: oldestRevision) : -1)
            }
        }
    }
}
