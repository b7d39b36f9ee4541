-- Tells Argo CD how an UpgradePolicy is. README.md says where this script belongs.
local status = obj.status or {}

if status.observedGeneration == obj.metadata.generation then
  local health = { Ready = "Healthy", Reconciling = "Progressing", Stalled = "Degraded" }
  for _, condition in ipairs(status.conditions or {}) do
    if condition.status == "True" and health[condition.type] then
      return { status = health[condition.type], message = condition.message }
    end
  end
end

return { status = "Progressing", message = "Belay has not read this policy yet. It looks every 15 minutes." }
