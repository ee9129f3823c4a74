// What a write to the store asks of its caller, alike on every front end. A write of several keys is refused as a whole
// if one of them is not allowed.
import AccessControl
import KeyValue

extension Caller {
    /// Throws unless the caller may write every key.
    func require(_ write: KeyValueWrite) throws(AccessRefusal) {
        switch write {
        case .put(let key, _), .delete(let key), .increment(let key, _): try require(.write, .key(key))
        case .deleteCounting(let keys):
            for key in keys { try require(.write, .key(key)) }
        }
    }
}
