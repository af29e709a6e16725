# For test_sidekiq.py. Sidekiq's worker requires this file. Run as a program, it enqueues jobs until the file "stop" exists.
require "sidekiq"

DIRECTORY = ENV.fetch("TEST_DIRECTORY")
load "#{DIRECTORY}/initializer.rb"

def record(name, line) = File.write("#{DIRECTORY}/#{name}", "#{line}\n", mode: "a")

class Record
  include Sidekiq::Job

  def perform(number)
    while (hold = Dir["#{DIRECTORY}/hold-*"].first)
      record("held", hold)
      sleep 0.02 while File.exist?(hold)
    end
    record("executed", number)
  end
end

# Sidekiq looks for scheduled jobs only every few seconds by default.
Sidekiq.configure_server do |config|
  (config.respond_to?(:[]=) ? config : config.options)[:poll_interval_average] = 0.2
end

if $PROGRAM_NAME == __FILE__
  (0..).each do |number|
    break if File.exist?("#{DIRECTORY}/stop")

    Record.perform_async(number)
    record("acknowledged", number)
    sleep 0.005
  rescue StandardError => error
    record("failed", error.message)
  end
  Record.perform_in(0.1, -1)
  record("acknowledged", -1)
  record("version", Sidekiq::VERSION)
end
