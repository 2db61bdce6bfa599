# Stock Gunicorn and Celery, restarted one host at a time. They get what favours them from the cluster: its load
# balancers, a socket that stays open during a restart, and a virtual environment that needs no update.
set :application, "journal"
set :deploy_to, "/srv/cap"
set :repo_url, "/srv/cap/journal.bundle"
set :branch, "main"

PROCESSES = ENV.fetch("PROCESSES", "2") # as many as Bulkhead runs
LIVE = "/srv/journal/current"
SETTINGS = "-p User=journal -p EnvironmentFile=#{LIVE}/etc/environment"
SERVICES = {
  "cap-web" => ["Requires=journal-web.socket", "Sockets=journal-web.socket", "Type=notify",
                "ExecStart=#{LIVE}/venv/bin/gunicorn --workers #{PROCESSES} --threads 4 --keep-alive 0 --no-control-socket journal.wsgi"],
  "cap-worker" => ["", "ExecStart=#{LIVE}/venv/bin/celery --app journal worker --concurrency #{PROCESSES} " \
                       "--without-gossip --without-mingle --without-heartbeat"]
}.freeze

def manage(command)
  "sudo systemd-run --quiet --wait --pipe #{SETTINGS} -p WorkingDirectory=#{release_path} " \
    "#{LIVE}/venv/bin/python manage.py #{command} --noinput"
end

task :prepare do
  on roles(:app) do
    execute "sudo install --directory --owner=$USER #{deploy_to}"
    SERVICES.each do |name, (requirement, *lines)|
      unit = ["[Unit]", requirement, "[Service]", "User=journal", "WorkingDirectory=#{current_path}",
              "EnvironmentFile=#{LIVE}/etc/environment", *lines].join("\n")
      upload! StringIO.new("#{unit}\n"), "#{deploy_to}/#{name}.service"
      execute "sudo cp #{deploy_to}/#{name}.service /run/systemd/system"
    end
    execute "sudo systemctl daemon-reload"
  end
end

task :take_over do
  on(roles(:app)) { execute "sudo systemctl stop 'journal-web@*.service' 'journal-queue-*@*.service'" }
end

# Instead of a Git server.
before "deploy:starting", :upload_repository do
  run_locally { execute "git bundle create --quiet .git/journal.bundle main HEAD" }
  on(roles(:app)) { upload! ".git/journal.bundle", fetch(:repo_url) }
end

after "deploy:updated", :build do
  on roles(:app) do
    execute "sudo install --directory --owner=journal #{release_path}/staticfiles"
    execute manage("collectstatic")
  end
  on(primary(:app)) { execute manage("migrate") }
end

after "deploy:published", :restart_in_turn do
  on roles(:app), in: :sequence, wait: 0 do
    execute "sudo systemctl restart #{SERVICES.keys.join(' ')}"
    execute "sudo curl --silent --fail --output /dev/null --unix-socket /run/journal/web.sock " \
            "--header 'X-Forwarded-Proto: https' http://journal.example/"
  end
end
