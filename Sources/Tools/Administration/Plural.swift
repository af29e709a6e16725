/// Formats a count with its noun, such as "1 key" or "2 keys".
///
/// - Parameters:
///   - count: The number to print.
///   - singular: The noun that follows a count of 1.
///   - irregular: The noun that follows any other count, if it is not `singular` plus "s".
public func plural(_ count: some BinaryInteger, _ singular: String, _ irregular: String? = nil)
    -> String
{
    let noun: String = count == 1 ? singular : (irregular ?? "\(singular)s")
    return "\(count) \(noun)"
}
