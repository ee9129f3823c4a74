// The entry point of `LoadGen`. Everything else is in libraries, which tests link too.
import LoadGenCommands

@main
enum Main {
    static func main() { LoadGenProgram.main() }
}
