import CLI

@main struct SkeinProgram {
    static func main() { SkeinCommand.main() }
}
