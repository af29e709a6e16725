# Sidekiq jobs that each add another one, and print a byte. The connections go to all nodes in PORTS.
require "sidekiq"

PORTS = ENV.fetch("PORTS").split.map(&:to_i)

class Again
  include Sidekiq::Job

  def perform(number)
    Again.perform_async(number)
    $stdout.syswrite(".")
  end
end

Sidekiq.configure_server do |config|
  concurrency = config.options[:concurrency]
  ports = (PORTS * (concurrency + 5)).each_with_object(Queue.new) { |port, queue| queue << port }
  config.logger = Logger.new($stderr, level: :error)
  config.redis = ConnectionPool.new(size: concurrency + 5) { Redis.new(port: ports.pop, timeout: 60) }
  config.on(:startup) { Again.perform_bulk((0...2 * concurrency).map { [_1] }) }
end
