// The entry point of `Server`. Everything else is in libraries, which tests and the fuzzer link too.
import ServerProgram

@main
enum Main {
    static func main() async { await ServerCommand.main() }
}
