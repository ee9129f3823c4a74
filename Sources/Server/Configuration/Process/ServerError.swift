// Why a node could not start or had to stop. The message names the problem and the remedy. The exit status is 1.

package enum ServerError: Error, Sendable, CustomStringConvertible {
    case dataFolder(String, String)
    case configuration(String)
    case refused(String)
    case storageFailed(String)

    package var description: String {
        switch self {
        case .dataFolder(let path, let why): "the data folder \(path) can't be used: \(why)"
        case .configuration(let why): why
        case .refused(let why): why
        case .storageFailed(let why):
            "the node's storage failed, and the node stops because the state of its files is unknown: \(why)"
        }
    }
}
