%w[host1 host2 host3].each { |name| server name, roles: %w[app] }
set :ssh_options, config: File.join(ENV.fetch("BULKHEAD_STATE"), "ssh_config")
