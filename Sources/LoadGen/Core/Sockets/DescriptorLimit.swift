// The limit of open files. A load that can't open its connections would report clients that it never had.
import Glibc

package enum DescriptorLimit {
    /// Descriptors set aside for logs, probes, pipes and the libraries' own connections.
    private static let reserve: Int = 64

    /// Makes sure that this process may open `connections` sockets. Raises the soft limit if it must.
    package static func require(connections: Int) throws(LoadGenError) {
        var limit = rlimit()
        let (resource, needed) = (__rlimit_resource_t(RLIMIT_NOFILE.rawValue), rlim_t(connections + reserve))
        guard getrlimit(resource, &limit) == 0, limit.rlim_cur < needed else { return }
        limit.rlim_cur = min(limit.rlim_max, rlim_t(Poller.descriptorMax))
        guard limit.rlim_cur >= needed, setrlimit(resource, &limit) == 0 else {
            throw .usage(
                "\(connections) connections need about \(needed) open files, and the limit is \(limit.rlim_max); raise "
                    + "it with ulimit -n, or use fewer --clients or --connections")
        }
    }
}
