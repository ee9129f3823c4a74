// The one option that most of the scenarios choose for their clients.
package import StrataClient

extension ClientOptions {
    package init(requestTimeout: Duration) {
        self.init()
        self.requestTimeout = requestTimeout
    }
}
